// Response types of the JSON API under /api/. The fields are documented on the Rust structs in src/console/ui.

export interface Listing<T> {
  total: number;
  skip: number;
  rows: T[];
}
export interface HighestLag {
  group: string;
  topic: string;
  partition: number;
  lag: number;
}

export interface GroupRow {
  id: string;
  type: string;
  state: string;
  why: string;
  is_troubled: boolean;
  members: number;
  lag: number | null;
  lag_ms: number | null;
  beyond_end: number;
  trend: number | null;
  trail: number[];
  worst: HighestLag | null;
  rebalanced_ms_ago: number | null;
  unstable_ms: number | null;
}

export interface Groups {
  sample_age_ms: number;
  by_type: Record<string, number>;
  members: number;
  troubled: number;
  lag: number | null;
  worst: HighestLag | null;
  shortage: string | null;
  hints: string[];
  groups: Listing<GroupRow>;
}

export interface Group {
  events: Listing<string>;
  has_older_events: boolean;
  instance_names: Record<string, string>;
  summary: GroupRow;
  explanation: {
    why: string;
    warnings?: string[];
    lag?: string[];
    changes?: string[];
    diagnoses?: Diagnosis[];
    waits: string[];
    members: { id: string; client_id: string; host: string; epoch: number }[];
    partitions?: { topic: string; partitions: number[]; member: string }[];
    deliveries?: { topic: string; partition: number; in_flight: number }[];
    refused_join?: string;
    decisions: { at_ms: number; ago: string; epoch: number; text: string }[];
  };
  streams: Streams | null;
  lag_by_topic: Record<string, number>;
  uncommitted_partitions: number;
  partitions: Listing<{
    topic: string;
    partition: number;
    offset: number | null;
    end: number | null;
    lag: number | null;
    members: number[];
    trail: number[];
  }>;
}

export interface Diagnosis {
  kind:
    | 'crash_loop'
    | 'state_lost'
    | `topology_${'accepted' | 'waiting' | 'rejected'}`
    | 'partition_mismatch'
    | `shutdown_${'requested' | 'loop'}`;
  title: string;
  summary: string;
  differences: string[];
  state_changes: string[];
  steps: { text: string; command?: string }[];
}

export interface Streams {
  topology_epoch: number | null;
  subtopologies: Subtopology[];
  description: {
    subtopologies: { subtopologyId: string; nodes: Processor[] }[];
    globalStores: { source: Processor; processor: Processor }[];
  } | null;
  takes_descriptions: boolean;
  partition_counts: Record<string, number>;
  may_omit_topics: boolean;
  members: {
    id: string;
    process_id: string;
    label: { index: number; name: string };
    instance_id: string | null;
    endpoint: string | null;
    topology_epoch: number;
    tags: Record<string, string>;
  }[];
  task_offset_interval_ms: number;
}

export interface Subtopology {
  id: string;
  task_count: number | null;
  sources: string[];
  repartition_sources: string[];
  repartition_sinks: string[];
  changelogs: string[];
  copies: TaskReplica[];
}

export interface TaskReplica {
  partition: number;
  member: number;
  role: 'active' | 'standby' | 'warmup';
  phase: 'assigned' | 'revoking' | 'pending';
  restore?: { lag: number; end: number };
}

export interface Processor {
  name: string;
  nodeType: number;
  sourceTopics: string[];
  sinkTopic: string | null;
  stores: string[];
  successors: string[];
}

export interface TopicRow {
  name: string;
  partitions: number;
  offsets: number;
  bytes: number;
  groups: number;
  trail: number[];
}

export interface Topic {
  summary: TopicRow;
  end_offset_sum: number;
  id: string;
  now_ms: number;
  partitions: Listing<{ partition: number; start: number; end: number; last_stable: number; bytes: number }>;
  configs: { name: string; value: string | null; is_own: boolean }[];
  readers: Listing<{ id: string; state: string; lag: number | null; beyond_end: number }>;
  writers: Listing<{ client_id: string; host: string; at_ms: number }>;
  no_records: string | null;
}

export interface Field {
  text: string;
  is_hex: boolean;
  is_cut: boolean;
  bytes: number;
  format: string;
  schema?: number;
  window?: {
    layout: 'session' | 'store' | 'time' | 'timestamped';
    start_ms: number;
    end_ms: number | null;
    sequence: number | null;
  };
  problem?: string;
  base64?: string;
}

export interface RecordRow {
  partition: number;
  offset: number;
  timestamp_ms: number;
  key: Field | null;
  value: Field | null;
  headers: [Field, Field | null][];
  header_count: number;
  withheld: 'aborted' | 'unstable' | null;
}

export interface Page {
  records: RecordRow[];
  start: string;
  next: string;
  stable: string;
  end_offset_sum: number;
  preceding: number;
  scanned: number;
  remaining: number;
  has_skipped_bytes: boolean;
}

export type SchemaType = 'AVRO' | 'PROTOBUF' | 'JSON';

export interface SubjectRow {
  name: string;
  type: SchemaType;
  version: number;
  id: number;
  is_deleted: boolean;
  compatibility: string;
}

export interface Subject {
  summary: SubjectRow;
  has_own_compatibility: boolean;
  mode: string;
  topic: string | null;
  versions: { version: number; id: number; is_deleted: boolean }[];
}

export interface SubjectVersion {
  subject: string;
  version: number;
}

export interface Schema {
  id: number;
  guid: string;
  type: SchemaType;
  text: string;
  references: (SubjectVersion & { name: string })[];
  used_by: SubjectVersion[];
  referenced_by: SubjectVersion[];
}

export interface Features {
  has_registry: boolean;
  has_actions: boolean;
  has_test_control: boolean;
  no_records: string | null;
  is_gateway: boolean;
  bootstrap: string;
  is_bootstrap_secured: boolean;
}

export interface Setting {
  name: string;
  value: string | null;
  is_hidden: boolean;
  source: 'dynamic' | 'static' | 'default';
  doc: string | null;
}

export interface Acl {
  principal: string;
  host: string;
  permission: 'Allow' | 'Deny';
  operation: string;
  resource_type: string;
  pattern_type: 'Literal' | 'Prefixed';
  resource_name: string;
}

export interface Durations {
  count: number;
  seconds: number;
  p99_seconds: number | null;
}

export interface Server {
  version: string;
  cluster_id: string;
  node_id: number;
  shortage: string | null;
  figures: {
    values: Record<string, number>;
    durations: Record<string, Durations>;
    requests: Record<string, Durations>;
    errors: { api: string; error: string; count: number }[];
    memory: {
      pool: string;
      limit_bytes: number;
      used_bytes: number;
      waiting: number;
      waits: number;
      wait_seconds: number;
    }[];
  };
  rates: Record<string, number[]>;
}

export interface Responses {
  groups: Groups;
  group: Group;
  topics: { topics: Listing<TopicRow> };
  topic: Topic;
  record: RecordRow;
  subjects: { subjects: Listing<SubjectRow> };
  subject: Subject;
  schema: Schema;
  'topic-subjects': { key: string | null; value: string | null };
  features: Features;
  server: Server;
  settings: { settings: Listing<Setting> };
  acls: { has_authorizer: boolean; acls: Listing<Acl> };
  users: { users: Listing<{ name: string; mechanisms: { name: string; iterations: number }[] }> };
}
