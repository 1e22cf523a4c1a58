//! Selects the lines of a test runner's output that say why a test failed.

const LINES_MAX: usize = 12;

/// Returns the lines from the last one that names the test, because a runner lists its failures at the end. If no line
/// names the test, returns the last lines.
pub(super) fn excerpt(output: &str, test: &str) -> Vec<String> {
    let lines: Vec<String> = output.lines().filter(|line| !line.trim().is_empty()).map(plain).collect();
    let title = title(test);
    let last_lines = lines.len().saturating_sub(LINES_MAX);
    let start = match lines.iter().rposition(|line| line.contains(title)) {
        Some(index) if !title.is_empty() => index,
        _ => last_lines,
    };
    let selected = lines.into_iter().skip(start).take(LINES_MAX);
    // Maven follows its failures with advice about itself.
    selected.take_while(|line| !line.contains("Failed to execute goal")).collect()
}

/// The name of a test without its file, class or package, and without its parameters.
fn title(test: &str) -> &str {
    let mut title = test.split('[').next().unwrap_or(test);
    for separator in ["::", "#", " > "] {
        title = title.rsplit(separator).next().unwrap_or(title);
    }
    // In Go, a space separates the package from the function.
    match title.find(" Test") {
        Some(space) => title.split_at(space + 1).1,
        None => title,
    }
}

/// Removes tabs, and the escape sequences that set colors, which some test runners also write to a file.
fn plain(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|char: char| char.is_ascii_digit() || char == ';');
        text.push_str(rest.strip_prefix('m').unwrap_or(part));
    }
    text.replace('\t', "    ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_excerpt_starts_at_the_last_line_that_names_the_test() {
        let output = "Running bills\n[ERROR] ShopTest.sells:7 expected 1\n\n[\x1b[1;31mERROR\x1b[m] ShopTest.bills:9\n\
            \texpected 2\n[ERROR] Failed to execute goal\n[ERROR] Re-run Maven";
        for test in ["acme.ShopTest#bills[2]", "test_shop.py::bills", "shop.test.js > shop > bills"] {
            assert_eq!(excerpt(output, test), ["[ERROR] ShopTest.bills:9", "    expected 2"]);
        }
        assert_eq!(excerpt("ok\n--- FAIL: TestBills\nFAIL", "shop TestBills"), ["--- FAIL: TestBills", "FAIL"]);
    }

    #[test]
    fn without_the_name_the_excerpt_is_the_end() {
        let lines: Vec<String> = (0..20).map(|number| number.to_string()).collect();
        assert_eq!(excerpt(&lines.join("\n"), ""), lines[8..]);
        assert_eq!(excerpt(&lines.join("\n"), "bills"), lines[8..]);
    }
}
