//! The rules of schema resolution, and the messages for their violations.

use super::*;

fn check(reader: &str, writer: &str) -> Vec<String> {
    schema(reader).incompatibilities(&schema(writer))
}

fn kinds(reader: &str, writer: &str) -> String {
    let kinds: Vec<_> =
        check(reader, writer).iter().map(|message| message.split(':').next().unwrap().to_owned()).collect();
    kinds.join(" ")
}

#[test]
fn primitives_are_promoted_in_one_direction() {
    let numbers = ["'int'", "'long'", "'float'", "'double'"];
    for (reader_rank, reader) in numbers.iter().enumerate() {
        for (writer_rank, writer) in numbers.iter().enumerate() {
            assert_eq!(kinds(reader, writer), if reader_rank < writer_rank { "TYPE_MISMATCH" } else { "" });
        }
    }
    assert_eq!(kinds("'string'", "'bytes'") + &kinds("'bytes'", "'string'"), "");
    assert_eq!(kinds("'string'", "'int'"), "TYPE_MISMATCH");
}

#[test]
fn each_branch_of_the_writer_needs_a_reader() {
    assert_eq!(kinds("['null','long']", "'int'"), "");
    assert_eq!(kinds("'long'", "['int','long']"), "");
    assert_eq!(kinds("'long'", "['null','long']"), "TYPE_MISMATCH");
    assert_eq!(kinds("['null','int']", "['null','int','string']"), "MISSING_UNION_BRANCH");
}

#[test]
fn named_types_match_by_simple_name_or_alias() {
    let fixed = |name: &str, size| format!("{{'type':'fixed','name':{name},'size':{size}}}");
    assert_eq!(kinds(&fixed("'a.F'", 1), &fixed("'b.F'", 1)), "");
    assert_eq!(kinds(&fixed("'a.G','aliases':['F']", 1), &fixed("'a.F'", 1)), "");
    assert_eq!(kinds(&fixed("'a.G','aliases':['F']", 1), &fixed("'b.F'", 2)), "NAME_MISMATCH FIXED_SIZE_MISMATCH");
}

#[test]
fn an_enum_default_covers_unknown_symbols() {
    let enumeration = |rest: &str| format!("{{'type':'enum','name':'E','symbols':{rest}}}");
    assert_eq!(kinds(&enumeration("['A'],'default':'A'"), &enumeration("['A','B']")), "");
    assert_eq!(
        check(&enumeration("['A']"), &enumeration("['A','B','C']")),
        ["MISSING_ENUM_SYMBOLS: the reader's enum 'E' has no default and lacks the writer's symbols 'B', 'C'"]
    );
}

#[test]
fn a_field_needs_one_match_or_a_default() {
    let writer = record("R", "{'name':'a','type':'int'},{'name':'b','type':'int'}");
    assert_eq!(kinds(&with_field("'int','default':0"), &writer), "");
    assert_eq!(kinds(&with_field("'int','aliases':['a']"), &writer), "");
    assert_eq!(kinds(&with_field("'int'"), &writer), "READER_FIELD_MISSING_DEFAULT_VALUE");
    assert_eq!(kinds(&with_field("'int','aliases':['a','b']"), &writer), "AMBIGUOUS_FIELD_ALIAS");
}

#[test]
fn reports_all_faults_with_their_paths_also_inside_unions() {
    let order = |line_fields, id| {
        let lines = format!("{{'type':'array','items':['null',{}]}}", record("Line", line_fields));
        record("Order", &format!("{{'name':'lines','type':{lines}}},{{'name':'id','type':'{id}'}}"))
    };
    assert_eq!(
        check(&order("{'name':'price','type':'int'}", "int"), &order("", "string")),
        [
            "MISSING_UNION_BRANCH: field 'lines[*]': no branch of the reader's union can read the writer's type \
             record 'Line'",
            "READER_FIELD_MISSING_DEFAULT_VALUE: field 'lines[*].price': the writer lacks this field, so the reader \
             needs a default for it",
            "TYPE_MISMATCH: field 'id': the reader's type int cannot read the writer's type string",
        ]
    );
}

#[test]
fn recursive_types_are_compared_once() {
    let list = |of| record("R", &format!("{{'name':'next','type':['null','R']}},{{'name':'value','type':'{of}'}}"));
    assert_eq!(kinds(&list("long"), &list("int")), "");
    assert_eq!(kinds(&list("int"), &list("long")), "TYPE_MISMATCH");
}
