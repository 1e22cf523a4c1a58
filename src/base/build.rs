//! Tells the crate its profile and its optimization level, for which Rust has no `cfg`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    for name in ["PROFILE", "OPT_LEVEL"] {
        println!("cargo::rustc-env=STREAMKEEPER_{name}={}", std::env::var(name).unwrap_or_default());
    }
}
