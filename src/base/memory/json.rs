//! Measures a JSON document before it is parsed. Many small values take far more memory than their text.

/// At least the number of keys and values.
pub fn count_json_values(json: &[u8]) -> usize {
    let mut count = 1;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    // Avro allows comments, and a quote in a comment starts no string. So after the first comment, `is_in_string` is
    // unreliable and every separator is counted.
    let mut has_comments = false;
    while let Some(byte) = bytes.next() {
        match byte {
            b'{' | b'[' | b',' | b':' if has_comments || !is_in_string => count += 1,
            _ if has_comments => {}
            b'/' if !is_in_string => has_comments = true,
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            _ => {}
        }
    }
    count
}
