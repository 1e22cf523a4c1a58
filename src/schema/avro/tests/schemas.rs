//! Parsing, validation and printing.

use super::*;

#[track_caller]
fn assert_prints(text: &str, expected: &str) {
    assert_eq!(schema(text).text(), json(expected));
    assert_eq!(schema(expected).text(), json(expected));
}

#[test]
fn prints_attributes_in_javas_order_and_drops_meaningless_ones() {
    assert_prints("{'type':'string','doc':'x','name':'s'}", "'string'");
    assert_prints("{'z':1,'items':{'type':'int'},'type':'array','a':2}", "{'type':'array','items':'int','z':1,'a':2}");
    assert_prints(
        "{'aliases':['n.B','m.C','B'],'default':'X','symbols':['X'],'doc':'d','name':'n.A','type':'enum'}",
        "{'type':'enum','name':'A','namespace':'n','doc':'d','symbols':['X'],'default':'X','aliases':['B','m.C']}",
    );
    assert_prints(
        &record("R", "{'p':1,'aliases':['g'],'order':'IGNORE','default':0,'doc':'d','type':'int','name':'f'}"),
        &record("R", "{'name':'f','type':'int','doc':'d','default':0,'order':'ignore','aliases':['g'],'p':1}"),
    );
}

#[test]
fn prints_numbers_and_escapes_like_java() {
    assert_prints(
        r"{'type':'int','p':[-0,1.50,1e3,1e7,0.0001,5e-324,1e999,12345678901234567890],'q':'\u001f\u00e9\/\u0008'}",
        r"{'type':'int','p':[0,1.5,1000.0,1.0E7,1.0E-4,4.9E-324,'Infinity',12345678901234567890],'q':'\u001Fé/\b'}",
    );
    assert_prints(&with_field("'float','default':'2'"), &with_field("'float','default':2.0"));
    assert_prints(&with_field("'double','default':'-NaN'"), &with_field("'double','default':'NaN'"));
}

#[test]
fn ignores_comments_but_not_in_strings_or_after_the_schema() {
    assert_prints("// é'\n{'type':/* ] */'int','p':'/* a */ // b'}", "{'type':'int','p':'/* a */ // b'}");
    assert_fails(parse_with("'int' // x", &[]), "trailing characters");
    assert_fails(parse_with("/*\né*/ ['int',]", &[]), "line 2");
    assert_fails(parse_with("['int' /* ]", &[]), "invalid JSON");
}

#[test]
fn prints_a_namespace_only_where_it_changes() {
    let fixed = |name: &str| format!("{{'type':'fixed','name':{name},'size':1}}");
    let outer = |branches: &[String]| {
        format!(
            "{{'type':'record','name':'R','namespace':'n','fields':[{{'name':'f','type':[{}]}}]}}",
            branches.join(",")
        )
    };
    assert_prints(
        &outer(&[fixed("'n.A'"), fixed("'m.B','namespace':'x'"), fixed("'.C'"), "'n.R'".into()]),
        &outer(&[fixed("'A'"), fixed("'B','namespace':'m'"), fixed("'C','namespace':''"), "'R'".into()]),
    );
}

#[test]
fn defines_a_type_at_its_first_use() {
    let fixed = "{'type':'fixed','name':'F','size':1}";
    let both = |a, b| record("R", &format!("{{'name':'a','type':{a}}},{{'name':'b','type':{b}}}"));
    assert_prints(&both("'F'", fixed), &both(fixed, "'F'"));
    assert_prints(&both(fixed, fixed), &both(fixed, "'F'"));
    assert_fails(parse_with(&both(fixed, &fixed.replace('1', "2")), &[]), "field 'b': 'F' is already defined");
}

#[test]
fn types_from_dependencies_stay_names_unless_resolved() {
    let color = "{'type':'enum','name':'Color','namespace':'n','symbols':['RED']}";
    let node = record("n.Node", "{'name':'color','type':'Color'},{'name':'next','type':['null','Node']}");
    let dependencies = [color, &node, &node, &with_field(color)];
    let union = parse_with("['n.Node', 'n.Color']", &dependencies).unwrap();
    assert_eq!(union.text(), json("['n.Node','n.Color']"));
    let inlined = format!("[{},'n.Color']", node.replace("'Color'", color));
    assert_eq!(union.formatted("resolved"), Some(schema(&inlined).text()));
    assert_eq!(union.formatted("serialized"), None);
    assert_eq!(
        parse_with(&with_field(color).replace("'R'", "'S'"), &[color]).unwrap().text(),
        json(&with_field("'n.Color'").replace("'R'", "'S'"))
    );
    assert_fails(parse_with("'int'", &[&node]), "in the reference 'other': the type 'n.Color' is not defined");
}

#[test]
fn normalization_sorts_properties_and_aliases() {
    let text = "{'type':'fixed','name':'n.F','size':1,'z':{'b':1,'a':2},'y':0,'aliases':['n.H','G']}";
    let normalized = "{'type':'fixed','name':'F','namespace':'n','size':1,'y':0,'z':{'a':2,'b':1},'aliases':['G','H']}";
    assert_eq!(schema(text).normalized_text(), json(normalized));
}

#[test]
fn rejects_malformed_schemas() {
    let without_namespace = with_field(&record("n.S", "{'name':'g','type':['null','R']}"));
    for (text, expected) in [
        ("7", "expected a type name, an object or an array, found 7"),
        ("'strin'", "the type 'strin' is not defined"),
        ("{'type':['null']}", "expected a string as \"type\""),
        ("{'type':'array'}", "lacks the attribute \"items\""),
        ("['int',{'type':'int'}]", "duplicate union branch 'int'"),
        ("[['int']]", "cannot directly contain another union"),
        ("{'type':'fixed','name':'int','size':1}", "name of a primitive type"),
        ("{'type':'fixed','name':'F','size':-1}", "an integer from 0"),
        ("{'type':'enum','name':'E','symbols':['A','A']}", "duplicate enum symbol 'A'"),
        ("{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "default 'B' is not one of its symbols"),
        (&with_field("'int','order':'up'"), "ascending, descending or ignore"),
        (&with_field("'double','default':'inf'"), "expected a number as the default"),
        (&with_field("'int'},{'name':'f','type':'int'"), "duplicate field 'f'"),
        (&without_namespace, "the type 'n.R' is not defined"),
    ] {
        assert_fails(parse_with(text, &[]), expected);
    }
}

#[test]
fn rejects_a_schema_whose_printed_form_would_not_parse() {
    let text = format!("[{},{}]", with_field("'n.S'"), record("n.S", "{'name':'g','type':['null','R']}"));
    assert_fails(parse_with(&text, &[]), "the type 'R' needs a namespace");
}

#[test]
fn prints_the_full_name_where_the_simple_name_would_mean_another_type() {
    let inner = "{'type':'record','name':'T','namespace':'n','fields':[{'name':'f','type':['T','n.T']}]}";
    let text = format!("[{},{inner}]", record("T", ""));
    assert_prints(&text, &text);
}

#[test]
fn only_validation_checks_names_and_defaults() {
    for (text, expected) in [
        (record("a-b", ""), "invalid name 'a-b'"),
        (record("my-shop.R", ""), "invalid part of a namespace 'my-shop'"),
        (record("R", "{'name':'1st','type':'int'}"), "invalid field name '1st' in 'R'"),
        ("{'type':'enum','name':'E','symbols':['']}".to_owned(), "invalid symbol ''"),
        (with_field("'string','default':null"), "field 'f' in 'R': null is not a value of its type 'string'"),
        (with_field("'int','default':2147483648"), "invalid default"),
        (with_field("'long','default':1.0"), "invalid default"),
        (with_field("'R','default':{}"), "invalid default"),
    ] {
        assert_fails(schema(&text).validate(), expected);
    }
    let inner = record("größe", "{'name':'a','type':'double','default':'NaN'},{'name':'b','type':'int'}");
    for of in ["['null','int'],'default':1", &format!("{inner},'default':{{'b':1}}")] {
        assert_eq!(schema(&with_field(of)).validate(), Ok(()));
    }
}
