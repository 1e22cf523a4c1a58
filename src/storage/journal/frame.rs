//! Encodes and decodes journal frames. A frame has a header and a payload of entries, each protected by a checksum.
//! This module does no I/O.
//!
//! A frame fills whole blocks. Every block starts with a tag, which is different for a header block and for a
//! continuation block. Client data can therefore never be mistaken for a header. Integers are big-endian, and
//! `migrations/README.md` specifies the full format.

use bytes::Bytes;
use streamkeeper_base::types::{Lsn, Offset, TopicId, TopicPartition};

use super::{Entry, Item, MultiPut, Reference};

/// Frames are aligned to this size, so no block is shared by two frames.
pub(super) const BLOCK_BYTES: usize = 4096;
/// The version of the frame format that this code writes.
pub(super) const VERSION: u16 = 1;
/// The maximum entry size: a 100 MiB record batch plus headroom for the entry's other items.
pub(super) const MAX_ENTRY_BYTES: usize = 112 << 20;

const HEADER_TAG: [u8; 4] = *b"SKJ1";
const CONTINUATION_TAG: [u8; 4] = *b"skj+";
pub(super) const HEADER_BYTES: usize = 56;
const CRC_BYTES: usize = 4;

const PUT: u8 = 1;
const DELETE: u8 = 2;
const DELETE_PREFIX: u8 = 3;
const APPEND: u8 = 4;
const SYNCED_REFERENCE: u8 = 5;
const UNSYNCED_REFERENCE: u8 = 6;
const MULTI_PUT: u8 = 7;

/// The minimum size of an entry, which is just its item count.
const MIN_ENTRY_BYTES: usize = 4;
/// The minimum size of an item: its kind and one length.
const MIN_ITEM_BYTES: usize = 5;

/// A frame header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The file's sequence number. A frame with another generation is left over from before the file was reused.
    pub(super) generation: u64,
    /// The number of the group commit. All frames of one group commit share it.
    pub(super) commit_number: u64,
    /// The LSN of the first entry.
    pub(super) first: Lsn,
    /// The LSN of the last entry.
    pub(super) last: Lsn,
    /// All entries up to this LSN were synced before this frame was written.
    pub(super) synced_through: Lsn,
    /// The total size of the entries.
    pub(super) payload_bytes: u32,
}

/// The result of reading a header at a block boundary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeaderProbe {
    /// The block has no valid header of the file's generation.
    Absent,
    /// A valid header.
    Header(Header),
    /// A header with an unknown format version.
    NewerFormat(u16),
}

fn header_crc(generation: u64, header: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&generation.to_be_bytes()), header)
}

/// The initial value of the payload checksum. It binds the payload to the file's generation and to the frame's first
/// LSN.
fn payload_seed(generation: u64, first: Lsn) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&generation.to_be_bytes()), &first.0.to_be_bytes())
}

impl Header {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES);
        out.extend(HEADER_TAG);
        out.extend(VERSION.to_be_bytes());
        out.extend([0; 2]);
        out.extend(self.generation.to_be_bytes());
        out.extend(self.commit_number.to_be_bytes());
        out.extend(self.first.0.to_be_bytes());
        out.extend(self.last.0.to_be_bytes());
        out.extend(self.synced_through.0.to_be_bytes());
        out.extend(self.payload_bytes.to_be_bytes());
        out.extend(header_crc(self.generation, &out).to_be_bytes());
        out
    }

    /// Looks for a header at the start of `bytes`, a block from a file of this generation.
    pub(super) fn probe(bytes: &[u8], generation: u64) -> HeaderProbe {
        let Some(bytes) = bytes.get(..HEADER_BYTES) else { return HeaderProbe::Absent };
        let Some(body) = bytes.strip_prefix(&HEADER_TAG) else { return HeaderProbe::Absent };
        let Some((checked, crc)) = bytes.split_last_chunk::<CRC_BYTES>() else { return HeaderProbe::Absent };
        if u32::from_be_bytes(*crc) != header_crc(generation, checked) {
            return HeaderProbe::Absent;
        }
        match Self::parse(body) {
            Some((VERSION, header)) if header.generation == generation && header.is_consistent() => {
                HeaderProbe::Header(header)
            }
            Some((version, _)) if version != VERSION => HeaderProbe::NewerFormat(version),
            _ => HeaderProbe::Absent,
        }
    }

    fn parse(body: &[u8]) -> Option<(u16, Self)> {
        let mut reader = Reader(body);
        let version = u16::from_be_bytes(reader.array()?);
        reader.take(2)?;
        let header = Self {
            generation: u64::from_be_bytes(reader.array()?),
            commit_number: u64::from_be_bytes(reader.array()?),
            first: Lsn(u64::from_be_bytes(reader.array()?)),
            last: Lsn(u64::from_be_bytes(reader.array()?)),
            synced_through: Lsn(u64::from_be_bytes(reader.array()?)),
            payload_bytes: u32::from_be_bytes(reader.array()?),
        };
        Some((version, header))
    }

    /// Whether the fields are consistent. This check keeps an invalid length or count from being used as an allocation
    /// size.
    fn is_consistent(&self) -> bool {
        let payload_bytes = self.payload_bytes as usize;
        let max_entries = (payload_bytes / MIN_ENTRY_BYTES) as u64;
        let are_lsns_in_order =
            self.synced_through < self.first && self.first <= self.last && self.last < Lsn(u64::MAX);
        payload_bytes <= MAX_ENTRY_BYTES && are_lsns_in_order && self.last.0 - self.first.0 < max_entries
    }

    /// The size of the frame on disk, in bytes. Always a multiple of the block size.
    pub(super) fn frame_bytes(&self) -> usize {
        frame_bytes(self.payload_bytes as usize)
    }
}

/// The size on disk of a frame with this payload size. Always a multiple of the block size.
pub(super) fn frame_bytes(payload_bytes: usize) -> usize {
    let first_block_capacity = BLOCK_BYTES - HEADER_BYTES;
    let overflow = payload_bytes.saturating_add(CRC_BYTES).saturating_sub(first_block_capacity);
    (1 + overflow.div_ceil(BLOCK_BYTES - CONTINUATION_TAG.len())) * BLOCK_BYTES
}

/// Encodes one frame.
pub(super) struct Builder {
    header: Header,
    out: Vec<u8>,
    payload_bytes: usize,
}

impl Builder {
    /// Starts an empty frame. The builder fills in the header's `last` and `payload_bytes`.
    pub(super) fn new(header: Header, expected_payload_bytes: usize) -> Self {
        let mut out = Vec::with_capacity(frame_bytes(expected_payload_bytes));
        out.resize(HEADER_BYTES, 0);
        Self { header, out, payload_bytes: 0 }
    }

    pub(super) fn add(&mut self, entry: &Entry) {
        self.header.last = entry.lsn;
        self.put(&encode_length(entry.items.len()));
        for item in &entry.items {
            match item {
                Item::Put { key, value } => {
                    self.put(&[PUT]);
                    self.put_sized(key);
                    self.put_sized(value);
                }
                Item::MultiPut(put) => {
                    self.put(&[MULTI_PUT]);
                    self.put_sized(&put.prefix);
                    self.put(&[put.record_type]);
                    self.put(&put.version.to_be_bytes());
                    self.put_sized(put.encoded_values());
                }
                Item::Delete { key } => {
                    self.put(&[DELETE]);
                    self.put_sized(key);
                }
                Item::DeletePrefix { prefix } => {
                    self.put(&[DELETE_PREFIX]);
                    self.put_sized(prefix);
                }
                Item::Append { partition, base_offset, batch } => {
                    self.put(&[APPEND]);
                    self.put_partition(*partition);
                    self.put(&base_offset.to_be_bytes());
                    self.put_sized(batch);
                }
                Item::Reference(reference) => {
                    self.put(&[if reference.is_synced { SYNCED_REFERENCE } else { UNSYNCED_REFERENCE }]);
                    self.put_partition(reference.partition);
                    self.put(&reference.segment.0.to_be_bytes());
                    self.put(&reference.position.to_be_bytes());
                    self.put(&reference.header);
                }
            }
        }
    }

    fn put_partition(&mut self, partition: TopicPartition) {
        self.put(&partition.topic_id.to_bytes());
        self.put(&partition.partition.to_be_bytes());
    }

    fn put_sized(&mut self, bytes: &[u8]) {
        self.put(&encode_length(bytes.len()));
        self.put(bytes);
    }

    fn put(&mut self, bytes: &[u8]) {
        self.payload_bytes += bytes.len();
        self.put_in_blocks(bytes);
    }

    fn put_in_blocks(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.out.len().is_multiple_of(BLOCK_BYTES) {
                self.out.extend(CONTINUATION_TAG);
            }
            let available = BLOCK_BYTES - self.out.len() % BLOCK_BYTES;
            let (head, tail) = bytes.split_at(available.min(bytes.len()));
            self.out.extend_from_slice(head);
            bytes = tail;
        }
    }

    /// Returns the encoded frame.
    pub(super) fn finish(mut self) -> Vec<u8> {
        self.header.payload_bytes =
            u32::try_from(self.payload_bytes).expect("entries are limited in size, so a payload fits in a u32");
        let mut crc = payload_seed(self.header.generation, self.header.first);
        for (index, block) in self.out.chunks(BLOCK_BYTES).enumerate() {
            let prefix_bytes = if index == 0 { HEADER_BYTES } else { CONTINUATION_TAG.len() };
            let (_, payload) = block.split_at(prefix_bytes);
            crc = crc32c::crc32c_append(crc, payload);
        }
        self.put_in_blocks(&crc.to_be_bytes());
        self.out.resize(self.out.len().next_multiple_of(BLOCK_BYTES), 0);

        let (header, _) = self.out.split_at_mut(HEADER_BYTES);
        header.copy_from_slice(&self.header.encode());
        self.out
    }
}

fn encode_length(len: usize) -> [u8; 4] {
    u32::try_from(len).expect("entries are limited in size, so a length fits in a u32").to_be_bytes()
}

/// The encoded size of an entry.
pub(super) fn entry_bytes(entry: &Entry) -> usize {
    entry.items.iter().map(item_bytes).fold(MIN_ENTRY_BYTES, usize::saturating_add)
}

/// The number of leading items that fit in one entry. A first item that is too large counts too.
pub(super) fn fitting_count(items: &[Item]) -> usize {
    let mut bytes = MIN_ENTRY_BYTES;
    let exceeds = |item| {
        bytes += item_bytes(item);
        bytes > MAX_ENTRY_BYTES
    };
    items.iter().position(exceeds).map_or(items.len(), |index| index.max(1))
}

fn item_bytes(item: &Item) -> usize {
    const KIND: usize = 1;
    const LENGTH: usize = 4;
    const TYPE_AND_VERSION: usize = 3;
    const PARTITION: usize = 20;
    const OFFSET: usize = 8;
    const POSITION: usize = 4;
    let sized = |bytes: &[u8]| LENGTH + bytes.len();
    match item {
        Item::Put { key, value } => KIND + sized(key) + sized(value),
        Item::MultiPut(put) => KIND + sized(&put.prefix) + TYPE_AND_VERSION + sized(put.encoded_values()),
        Item::Delete { key } => KIND + sized(key),
        Item::DeletePrefix { prefix } => KIND + sized(prefix),
        Item::Append { batch, .. } => KIND + PARTITION + OFFSET + sized(batch),
        Item::Reference(reference) => KIND + PARTITION + OFFSET + POSITION + reference.header.len(),
    }
}

/// Extracts the payload from a frame read from disk. Returns `None` if a block tag or the checksum is wrong.
pub(super) fn payload(header: &Header, mut frame: Vec<u8>) -> Option<Vec<u8>> {
    // Move each block's data down over the continuation tags.
    let mut end = BLOCK_BYTES;
    for start in (BLOCK_BYTES..frame.len()).step_by(BLOCK_BYTES) {
        let data = start + CONTINUATION_TAG.len()..start + BLOCK_BYTES;
        if frame.get(start..data.start)? != CONTINUATION_TAG || data.end > frame.len() {
            return None;
        }
        let data_bytes = data.len();
        frame.copy_within(data, end);
        end += data_bytes;
    }

    let payload_bytes = usize::try_from(header.payload_bytes).ok()?;
    let payload_end = HEADER_BYTES.checked_add(payload_bytes)?;
    let after_payload = frame.get(payload_end..)?;
    let crc = u32::from_be_bytes(*after_payload.first_chunk::<CRC_BYTES>()?);
    frame.truncate(payload_end);
    frame.drain(..HEADER_BYTES);
    let seed = payload_seed(header.generation, header.first);
    (crc == crc32c::crc32c_append(seed, &frame)).then_some(frame)
}

/// An iterator that decodes the entries of a payload. Each entry owns its bytes.
pub(super) struct Entries<'a> {
    reader: Reader<'a>,
    next: Lsn,
    last: Lsn,
}

/// The payload has a valid checksum but cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MalformedPayload;

impl<'a> Entries<'a> {
    pub(super) fn new(header: &Header, payload: &'a [u8]) -> Self {
        Self { reader: Reader(payload), next: header.first, last: header.last }
    }

    fn entry(&mut self) -> Option<Entry> {
        let count = self.reader.length()?;
        if count.checked_mul(MIN_ITEM_BYTES)? > self.reader.0.len() {
            return None;
        }
        let mut items = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            items.push(self.reader.item()?);
        }
        Some(Entry { lsn: self.next, items })
    }
}

impl Iterator for Entries<'_> {
    type Item = Result<Entry, MalformedPayload>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next > self.last {
            let rest = std::mem::take(&mut self.reader.0);
            return if rest.is_empty() { None } else { Some(Err(MalformedPayload)) };
        }
        let Some(entry) = self.entry() else {
            // End the iteration after this error.
            self.next = self.last.next();
            self.reader.0 = &[];
            return Some(Err(MalformedPayload));
        };
        self.next = self.next.next();
        Some(Ok(entry))
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.first_chunk::<N>().copied()
    }

    fn length(&mut self) -> Option<usize> {
        usize::try_from(u32::from_be_bytes(self.array()?)).ok()
    }

    fn sized(&mut self) -> Option<&'a [u8]> {
        let len = self.length()?;
        self.take(len)
    }

    /// Reads a length-prefixed byte string. It is copied so that a key does not keep its whole frame in memory.
    fn sized_bytes(&mut self) -> Option<Bytes> {
        self.sized().map(Bytes::copy_from_slice)
    }

    fn multi_put(&mut self) -> Option<MultiPut> {
        let prefix = self.sized()?;
        let [record_type] = self.array()?;
        let version = u16::from_be_bytes(self.array()?);
        MultiPut::decode(prefix, record_type, version, self.sized()?)
    }

    fn partition(&mut self) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic_id: TopicId::from_bytes(self.array()?),
            partition: i32::from_be_bytes(self.array()?),
        })
    }

    fn item(&mut self) -> Option<Item> {
        let [kind] = self.array()?;
        Some(match kind {
            PUT => Item::Put { key: self.sized_bytes()?, value: self.sized_bytes()? },
            MULTI_PUT => Item::MultiPut(Box::new(self.multi_put()?)),
            DELETE => Item::Delete { key: self.sized_bytes()? },
            DELETE_PREFIX => Item::DeletePrefix { prefix: self.sized_bytes()? },
            APPEND => Item::Append {
                partition: self.partition()?,
                base_offset: i64::from_be_bytes(self.array()?),
                batch: self.sized_bytes()?,
            },
            SYNCED_REFERENCE | UNSYNCED_REFERENCE => Item::Reference(Box::new(Reference {
                partition: self.partition()?,
                segment: Offset(i64::from_be_bytes(self.array()?)),
                position: u32::from_be_bytes(self.array()?),
                header: self.array()?,
                is_synced: kind == SYNCED_REFERENCE,
            })),
            _ => return None,
        })
    }
}
