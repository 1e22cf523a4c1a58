//! Turns a small valid request into large ones, without knowing its schema.
//!
//! A list or string is encoded as a count followed by a span of bytes. The request decoder is used to find them: a
//! candidate span is a list or string if the request still round-trips with the span repeated and the count multiplied.

use bytes::Bytes;
use streamkeeper::protocol::apis::Header;
use streamkeeper::protocol::{ApiKey, Numbering, Request};

/// How a count is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Prefix {
    Compact,
    Short,
    Int,
}

impl Prefix {
    /// Reads a count from the start of `bytes`, if its value fits in one byte. Returns the count and the length of the
    /// prefix.
    fn read(self, bytes: &[u8]) -> Option<(usize, usize)> {
        match (self, bytes) {
            (Self::Compact, [count @ 1..0x80, ..]) => Some((usize::from(count - 1), 1)),
            (Self::Short, [0, count, ..]) => Some((usize::from(*count), 2)),
            (Self::Int, [0, 0, 0, count, ..]) => Some((usize::from(*count), 4)),
            _ => None,
        }
    }

    fn write(self, count: usize, out: &mut Vec<u8>) {
        match self {
            Self::Short => out.extend_from_slice(&u16::try_from(count).unwrap().to_be_bytes()),
            Self::Int => out.extend_from_slice(&u32::try_from(count).unwrap().to_be_bytes()),
            Self::Compact => {
                let mut rest = count + 1;
                while rest >= 0x80 {
                    out.push(rest.to_le_bytes()[0] | 0x80);
                    rest >>= 7;
                }
                out.push(rest.to_le_bytes()[0]);
            }
        }
    }
}

#[derive(Debug)]
enum Node {
    Fixed(Vec<u8>),
    Text(Prefix, Vec<u8>),
    /// `content` holds `count` elements. `id` is the index of the list within the request.
    List {
        id: usize,
        prefix: Prefix,
        count: usize,
        content: Vec<Node>,
    },
}

/// How to enlarge a request.
#[derive(Clone, Debug, Default)]
pub struct Enlargement {
    /// The id of each list to enlarge, and its approximate target length.
    pub lists: Vec<(usize, usize)>,
    /// Whether the added elements differ in their first name or number.
    pub is_distinct: bool,
    /// How many bytes are appended to each string outside the enlarged lists.
    pub padding: usize,
}

/// The positions of the lists and strings in a request body.
#[derive(Debug)]
pub struct Layout {
    nodes: Vec<Node>,
    /// The id of each list's enclosing list, indexed by list id.
    pub parents: Vec<Option<usize>>,
}

/// Finds the lists and strings in a request body by decoding modified copies of it.
struct Probe<'a> {
    api: ApiKey,
    version: i16,
    body: &'a [u8],
    prefixes: &'a [Prefix],
    parents: Vec<Option<usize>>,
}

/// Encodes a request and returns its header and body, without the length prefix.
pub fn encode(request: &Request, version: i16) -> Option<(Bytes, Bytes)> {
    let frame = request.encode(version, 1, None).ok()?.slice(4..);
    let (_, body) = Header::decode(&frame, Numbering::default()).ok()?;
    Some((frame.slice(..frame.len() - body.len()), body))
}

impl Probe<'_> {
    /// Whether the request is valid with `range` replaced by several copies of `span`. `span` holds `count` elements.
    fn accepts(&self, range: (usize, usize), prefix: Prefix, span: &[u8], count: usize) -> bool {
        [2, 3, 7].into_iter().all(|times| {
            let mut body = self.body[..range.0].to_vec();
            prefix.write(count * times, &mut body);
            body.extend_from_slice(&span.repeat(times));
            body.extend_from_slice(&self.body[range.1..]);
            let request = Request::decode(self.api, self.version, body.clone().into());
            request.ok().and_then(|request| encode(&request, self.version)).is_some_and(|(_, encoded)| encoded == body)
        })
    }

    /// Parses the list or string that starts at `at`, if there is one. Returns its node and end position.
    fn parse_counted(
        &mut self,
        at: usize,
        limit: usize,
        prefix: Prefix,
        parent: Option<usize>,
    ) -> Option<(Node, usize)> {
        let body = self.body;
        let (count, width) = prefix.read(&body[at..limit])?;
        let start = at + width;
        let id = self.parents.len();
        if count == 0 {
            // Give an empty list one element, if a string or an integer is valid as its element.
            let text = if prefix == Prefix::Compact { Prefix::Compact } else { Prefix::Short };
            let elements = [Node::Text(text, b"x".to_vec()), Node::Fixed(vec![2; 4]), Node::Fixed(vec![2; 8])];
            let element = elements.into_iter().find(|element| {
                let mut span = Vec::new();
                write(std::slice::from_ref(element), &Enlargement::default(), None, &mut span);
                self.accepts((at, start), prefix, &span, 1)
            })?;
            self.parents.push(parent);
            return Some((Node::List { id, prefix, count: 1, content: vec![element] }, start));
        }
        let end = (start + count..=limit).find(|end| self.accepts((at, *end), prefix, &body[start..*end], count))?;
        if end == start + count {
            return Some((Node::Text(prefix, body[start..end].to_vec()), end));
        }
        self.parents.push(parent);
        Some((Node::List { id, prefix, count, content: self.parse_nodes(start, end, Some(id)) }, end))
    }

    fn parse_nodes(&mut self, mut at: usize, limit: usize, parent: Option<usize>) -> Vec<Node> {
        let mut nodes = Vec::new();
        while at < limit {
            let prefixes = self.prefixes;
            if let Some((node, end)) = prefixes.iter().find_map(|prefix| self.parse_counted(at, limit, *prefix, parent))
            {
                nodes.push(node);
                at = end;
                continue;
            }
            match nodes.last_mut() {
                Some(Node::Fixed(bytes)) => bytes.push(self.body[at]),
                _ => nodes.push(Node::Fixed(vec![self.body[at]])),
            }
            at += 1;
        }
        nodes
    }
}

impl Layout {
    pub fn of(api: ApiKey, version: i16, body: &[u8], is_flexible: bool) -> Self {
        let prefixes: &[Prefix] = if is_flexible { &[Prefix::Compact] } else { &[Prefix::Int, Prefix::Short] };
        let mut probe = Probe { api, version, body, prefixes, parents: Vec::new() };
        let nodes = probe.parse_nodes(0, body.len(), None);
        Self { nodes, parents: probe.parents }
    }

    pub fn write(&self, enlargement: &Enlargement, out: &mut Vec<u8>) {
        write(&self.nodes, enlargement, None, out);
    }
}

/// Encodes `nodes`. If `number` is set, it is written into the first string or integer to make this copy of a list's
/// content distinct.
fn write(nodes: &[Node], enlargement: &Enlargement, mut number: Option<u32>, out: &mut Vec<u8>) {
    for node in nodes {
        match node {
            Node::Fixed(bytes) => {
                let start = out.len();
                out.extend_from_slice(bytes);
                if let Some(number) = number.take_if(|_| bytes.len() >= 4) {
                    out[start..start + 4].copy_from_slice(&number.to_be_bytes());
                }
            }
            Node::Text(prefix, text) => {
                let suffix = number.take().map_or_else(|| "x".repeat(enlargement.padding), |number| number.to_string());
                prefix.write(text.len() + suffix.len(), out);
                out.extend_from_slice(text);
                out.extend_from_slice(suffix.as_bytes());
            }
            Node::List { id, prefix, count, content } => {
                let Some((_, target_len)) = enlargement.lists.iter().find(|(list, _)| list == id) else {
                    prefix.write(*count, out);
                    write(content, enlargement, None, out);
                    continue;
                };
                let times = target_len / count;
                let inner = Enlargement { padding: 0, ..enlargement.clone() };
                prefix.write(times * count, out);
                if enlargement.is_distinct {
                    (0..).take(times).for_each(|number| write(content, &inner, Some(number), out));
                } else {
                    let mut once = Vec::new();
                    write(content, &inner, None, &mut once);
                    out.extend_from_slice(&once.repeat(times));
                }
            }
        }
    }
}
