"""Tests signatures.py on small crates."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from signatures import Crate, problems

# The released source, the current source, and the start of the only problem.
CASES = [
    ("pub fn f() {}", "fn f() {}", "crate::f (function) was removed"),
    ("pub fn f(_: u8) {}", "pub fn f(_: u16) {}", "crate::f (function) changed its type"),
    ("pub const fn f() {}", "pub fn f() {}", "crate::f (function) is no longer const"),
    ("pub enum E { A }", "pub enum E { A, B }", "crate::E (enum) has new required members: B"),
    ("pub enum E { A(u8) }", "pub enum E { A(u8, u8) }", "crate::E::A (variant) has new required members: 1"),
    ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "crate::E (enum) is no longer exhaustive"),
    ("pub struct S(pub u8);", "pub struct S(pub u8, pub u8);", "crate::S (struct) has new required members: 1"),
    ("pub struct S(pub u8);", "pub struct S(pub u8, u8);", "crate::S (struct) is no longer exhaustive"),
    ("#[derive(Clone)] pub struct S(u8);", "pub struct S(u8);", 'crate::S (struct) no longer implements ["Clone"'),
    (
        "pub struct S(u8);",
        "pub struct S(std::sync::mpsc::Receiver<u8>);",
        'crate::S (struct) no longer implements ["Sync"',
    ),
    ("pub trait T {}", "pub trait T { fn f(); }", "crate::T (trait) has new required members: f"),
    ("", "pub enum E { A }", "crate::E (enum) is new and must be #[non_exhaustive]"),
]
COMPATIBLE = [
    ("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }"),
    ("pub struct S(u8);", "#[derive(Clone)] pub struct S(u8, u8);"),
    ("pub struct S(u8); trait T {} impl T for S {}", "pub struct S(u8);"),
    ("pub trait T {}", "pub trait T { const C: u8 = 0; fn f() {} }"),
]


def document(source: str) -> Crate:
    with tempfile.TemporaryDirectory() as directory:
        command = [str(Path(__file__).with_name("rustdoc-json")), "--crate-name", "sample", "-o", directory, "-"]
        subprocess.run([*command, "--edition", "2024"], input=source, text=True, check=True)
        return Crate(f"{directory}/sample.json")


class SignaturesTest(unittest.TestCase):
    def test_breaking_changes_are_found(self) -> None:
        for released, current, expected in CASES:
            with self.subTest(current):
                found = list(problems(document(released), document(current)))
                assert [problem[: len(expected)] for problem in found] == [expected], found

    def test_compatible_changes_are_accepted(self) -> None:
        for released, current in COMPATIBLE:
            with self.subTest(current):
                found = list(problems(document(released), document(current)))
                assert not found, found


if __name__ == "__main__":
    unittest.main()
