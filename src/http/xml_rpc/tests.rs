//! Tests of parsing and encoding XML-RPC messages.

use super::reader::{MAX_DEPTH, MAX_VALUES};
use super::*;
use crate::test_util::case_count;
use crate::text::random::Random;

fn text(text: &str) -> Value {
    Value::Text(text.to_string())
}

/// Returns the XML of a call. `params` is already XML.
fn call_xml(method: &str, params: &str) -> String {
    format!("<?xml version='1.0'?>\n<methodCall>\n<methodName>{method}</methodName>\n{params}\n</methodCall>\n")
}

/// Parses `value` as the only parameter of a call.
fn parse_value(value: &str) -> Result<Value, String> {
    let params = format!("<params>\n<param>\n{value}\n</param>\n</params>");
    let mut call = MethodCall::read(call_xml("f", &params).as_bytes())?;
    assert_eq!((&*call.method, call.params.len()), ("f", 1), "{value}");
    Ok(call.params.remove(0))
}

#[test]
fn parses_all_string_forms() {
    for (value, expected) in [
        ("<value><string>SET 5</string></value>", "SET 5"),
        ("<value> SET 5 </value>", " SET 5 "),
        ("<value>\n  <string> SET 5\r\n</string >\n</value>", " SET 5\r\n"),
        ("<value><string></string></value>", ""),
        ("<value><string /></value>", ""),
        ("<value/>", ""),
        ("<value></value>", ""),
        ("<value><string>a &lt; b &amp;&amp; \"c\" ]]&gt; &quot;&apos;</string></value>", "a < b && \"c\" ]]> \"'"),
        ("<value><string>&amp;lt; &#233;&#xE9;&#x1F42d;&#10;</string></value>", "&lt; éé🐭\n"),
        ("<value>a<![CDATA[<b> &amp; ]]]]><![CDATA[>]]></value>", "a<b> &amp; ]]>"),
        ("<value><string>é\u{1}\t🐭</string></value>", "é\u{1}\t🐭"),
        ("<!-- a --> <!-- <b> --><value>a<!-- </value> -->b</value><!---->", "ab"),
    ] {
        assert_eq!(parse_value(value), Ok(text(expected)), "{value}");
    }
}

#[test]
fn parses_all_value_types() {
    for (value, expected, is_true) in [
        ("<nil/>", "None", false),
        ("<ex:nil />", "None", false),
        ("<ex:nil xmlns:ex='http://ws.apache.org/xmlrpc/namespaces/extensions'></ex:nil>", "None", false),
        ("<boolean>1</boolean>", "True", true),
        ("<boolean> 0\n</boolean>", "False", false),
        ("<int>0</int>", "0", false),
        ("<i4>+5</i4>", "5", true),
        ("<i1>-5</i1>", "-5", true),
        ("<ex:i2>5</ex:i2>", "5", true),
        ("<ex:i8>-9223372036854775808</ex:i8>", "-9223372036854775808", true),
        ("<biginteger>4294967296</biginteger>", "4294967296", true),
        ("<double>-0.0</double>", "-0.0", false),
        ("<double>1e-05</double>", "1e-05", true),
        ("<float>5</float>", "5.0", true),
        ("<string>0</string>", "'0'", true),
        ("<string/>", "''", false),
        ("<array><data/></array>", "[]", false),
        ("<array> <data> <value><int>1</int></value> <value>a</value> </data> </array>", "[1, 'a']", true),
        ("<struct/>", "{}", false),
        ("<struct><member><name>a&amp;b</name> <value/></member> </struct>", "{'a&b': ''}", true),
        ("<base64>\nYWJj\n</base64>", "'\\nYWJj\\n'", true),
        ("<dateTime.iso8601>19980717T14:08:55</dateTime.iso8601>", "'19980717T14:08:55'", true),
    ] {
        let value =
            parse_value(&format!("<value>\n{value} </value>")).unwrap_or_else(|reason| panic!("{value}: {reason}"));
        assert_eq!((&*value.to_string(), value.is_true()), (expected, is_true));
    }
}

#[test]
fn a_call_without_parameters_has_many_forms() {
    let expected = Ok(MethodCall { method: "is_leader".to_string(), params: vec![] });
    for params in ["<params>\n</params>", "<params/>", "<params />", ""] {
        assert_eq!(MethodCall::read(call_xml("is_leader", params).as_bytes()), expected, "{params}");
    }
    let text = "<methodCall><methodName>is_leader</methodName></methodCall>";
    for declaration in ["", "<?xml version=\"1.0\" encoding=\"UTF-8\"?>", "<?xml version='1.0' encoding='iso-8859-1'?>"]
    {
        assert_eq!(MethodCall::read(format!("{declaration}{text}").as_bytes()), expected, "{declaration}");
    }
}

#[test]
fn malformed_input_is_rejected_with_a_reason() {
    for (value, reason) in [
        ("<value><string>5</value>", "expected </string>, got \"</value>"),
        ("<value>5<int>5</int></value>", "expected </value>, got \"<int>5"),
        ("<value><int>5.5</int></value>", "expected a value of type int, got \"5.5\""),
        ("<value><int/></value>", "expected a value of type int, got nothing"),
        ("<value><i8>9223372036854775808</i8></value>", "expected a value of type i8"),
        ("<value><boolean>true</boolean></value>", "expected a value of type boolean"),
        ("<value><nil>x</nil></value>", "expected a value of type nil"),
        ("<value><text>x</text></value>", "expected a type like int or string, got \"text\""),
        ("<value><array><value/></array></value>", "expected <data>, got \"<value/>"),
        ("<value><struct><member><value/></member></struct></value>", "expected <name>"),
        ("<value>a & b</value>", "expected a reference like &amp; or &#38;, got \"& b</value>"),
        ("<value>&euro;</value>", "got \"&euro;"),
        ("<value>&#xD800;</value>", "a reference"),
        ("<value>&#+5;</value>", "a reference"),
        ("<value>&#;</value>", "a reference"),
        ("<value><![CDATA[x]]</value>", "unterminated CDATA"),
        ("<value><!-- x</value>", "unterminated comment"),
        ("<value/><value/>", "expected </param>"),
    ] {
        let error = parse_value(value).expect_err(value);
        assert!(error.contains(reason), "{value}: {error}");
    }
    for (text, reason) in [
        (call_xml("f", "") + "<methodCall>", "nothing after"),
        ("<?xml version='1.0' encoding='iso-8859-1'?><methodCall>Ã©".to_string(), "expected UTF-8"),
        ("<!DOCTYPE methodCall><methodCall>".to_string(), "expected <methodCall>"),
        ("{}".to_string(), "expected <methodCall>"),
        (String::new(), "expected <methodCall>, got nothing"),
    ] {
        let error = MethodCall::read(text.as_bytes()).expect_err(&text);
        assert!(error.contains(reason), "{text}: {error}");
    }
    assert_eq!(MethodCall::read(b"<methodCall>\xe9"), Err("byte 12 of the message is not UTF-8".to_string()));
}

#[test]
fn byte_order_mark_and_final_comments_are_accepted() {
    let call = MethodCall { method: "f".to_string(), params: vec![Value::Text("\u{feff}ü".to_string())] };
    let xml = call.encode();

    for text in [format!("\u{feff}{xml}"), format!("{xml}<!-- a --> <!-- ü -->\n")] {
        assert_eq!(MethodCall::read(text.as_bytes()).as_ref(), Ok(&call), "{text}");
    }
    for text in [format!("{xml}<!-- a"), format!("{xml}<!-- a -->b")] {
        assert!(MethodCall::read(text.as_bytes()).unwrap_err().contains("nothing after"), "{text}");
    }
}

#[test]
fn parses_responses() {
    let fault = |members: &str| format!("<fault><value><struct>{members}</struct></value></fault>");
    let reason = "<member><name>faultString</name><value>a &lt; b</value></member>";
    for (content, expected) in [
        ("<params><param><value><nil/></value></param></params>", Ok(MethodResponse::Value(Value::Nil))),
        (&*fault(reason), Ok(MethodResponse::Fault("a < b".to_string()))),
        (&fault(""), Err("expected a faultString in <fault>")),
        ("<fault><value/></fault>", Err("expected a struct in <fault>")),
        ("<params/>", Err("expected one value in an answer")),
        ("<params><param><value/></param><param><value/></param></params>", Err("expected one value in an answer")),
    ] {
        let response = format!("<methodResponse>{content}</methodResponse>");
        assert_eq!(MethodResponse::read(response.as_bytes()), expected.map_err(str::to_string), "{content}");
    }
}

#[test]
fn depth_and_number_of_values_are_bounded() {
    let nested = |depth| {
        let (begin, end) = ("<value><array><data>", "</data></array></value>");
        parse_value(&(begin.repeat(depth) + &end.repeat(depth)))
    };
    assert!(nested(MAX_DEPTH).is_ok());
    assert!(nested(MAX_DEPTH + 1).is_err_and(|reason| reason.contains("at most 16")));
    let flat =
        |values| parse_value(&format!("<value><array><data>{}</data></array></value>", "<value/>".repeat(values)));
    assert!(flat(MAX_VALUES - 1).is_ok());
    assert!(flat(MAX_VALUES).is_err_and(|reason| reason.contains("at most 10000 values")));
    assert_eq!(size_of::<Value>(), 32);
}

/// Encoded messages round-trip, truncated ones are rejected, and corrupt ones do not cause a panic.
#[test]
fn truncated_messages_are_rejected() {
    let members = vec![("a&b".to_string(), Value::List(vec![Value::Nil, text("é\r\n")]))];
    let params = vec![Value::Bool(true), Value::Int(1 << 40), Value::Double(1e22), Value::Struct(members)];
    let call = MethodCall { method: "f".to_string(), params };
    assert_eq!(call.to_string(), r"f(True, 1099511627776, 1e+22, {'a&b': [None, 'é\r\n']})");
    let message = call.encode();
    assert_eq!(MethodCall::read(message.as_bytes()), Ok(call));
    let with_comment = message.replace("<nil/>", "<!-- --><string><![CDATA[é]]></string>");
    for message in [message, with_comment, MethodResponse::Fault("a < b".to_string()).encode()] {
        let parses = |bytes: &[u8]| MethodCall::read(bytes).is_ok() || MethodResponse::read(bytes).is_ok();
        let message = message.trim_end().as_bytes();
        assert!(parses(message));
        for end in 0..message.len() {
            assert!(!parses(&message[..end]), "{end} bytes");
        }
        let mut random = Random::from_seed(5);
        for _ in 0..case_count(1_000) {
            let mut bytes = message.to_vec();
            for _ in 0..=random.below(3) {
                let at = random.below(bytes.len() as u64) as usize;
                bytes[at] = b"<>&;/![] \xc3"[random.below(10) as usize];
            }
            parses(&bytes);
        }
    }
}
