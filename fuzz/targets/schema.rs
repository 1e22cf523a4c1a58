#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    streamkeeper_fuzz::schema::schemas_and_record(bytes);
});
