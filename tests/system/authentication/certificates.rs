//! Tests which certificates a trust store accepts, and that keys and certificates from common tools work for both
//! broker and client.

use std::process::Command;

use super::{MTLS_CONFIG, assert_accepted, assert_rejected, list_topics, wait_until};
use crate::support::secured::SecretsDir;
use crate::support::tools::require;

/// Defines the shell function `issue NAME ISSUER EXTENSIONS`, which writes `NAME.crt`, and `NAME.pem` with the key and
/// the chain. If `ISSUER` equals `NAME`, the certificate is self-signed. Without extensions, it is an X.509 v1
/// certificate.
const ISSUE: &str = r#"
v1=$(openssl req -help 2>&1 | grep -o -e -x509v1 | head -1)
printf '[req]\ndistinguished_name=dn\n[dn]\n' >empty.cnf
issue() {
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $1.key
  signer="-CA $2.crt -CAkey $2.key"; [ $1 != $2 ] || signer=
  options=$v1; [ -z "$3" ] || options=$(for extension in $3; do echo -addext $extension; done)
  if [ -n "$3$v1" ]; then openssl req -config empty.cnf -x509 -key $1.key -subj /CN=$1 $signer $options -out $1.crt
  else openssl req -new -key $1.key -subj /CN=$1 | openssl x509 -req ${signer:--signkey $1.key} -out $1.crt; fi
  [ -n "$3" ] || openssl x509 -in $1.crt -noout -text | grep -q 'Version: 1'
  cp $1.crt $1.chain; [ $1 = $2 ] || [ ! -e $2.chain ] || cat $2.chain >>$1.chain
  cat $1.key $1.chain >$1.pem
}
leaf=basicConstraints=CA:FALSE ca=basicConstraints=critical,CA:TRUE
"#;

/// Runs `script`, then asserts which certificates the trust store `trust.crt` accepts. Each is tried as a client and as
/// a server certificate, over TLS 1.2 and 1.3.
fn assert_trusts(script: &str, accepted: &[&str], rejected: &[&str]) {
    let secrets = SecretsDir::new();
    secrets.shell(&format!("{ISSUE}{script}"));
    let broker = secrets.start("ssl.truststore.location=trust.crt");
    let cases = accepted.iter().map(|name| (name, true)).chain(rejected.iter().map(|name| (name, false)));
    for (name, is_accepted) in cases {
        let peer = secrets.start(&format!(
            "log.dirs=peer\nlisteners=SSL://127.0.0.1:0\nssl.client.auth=none\nssl.keystore.location={name}.pem"
        ));
        for version in ["TLSv1.2", "TLSv1.3"] {
            let settings = format!("{MTLS_CONFIG}ssl.enabled.protocols={version}\n");
            let as_client = format!("{settings}ssl.keystore.location={name}.pem");
            let as_server =
                format!("{settings}ssl.truststore.location=trust.crt\nssl.endpoint.identification.algorithm=");
            for (address, settings) in [(broker.listener("SSL"), as_client), (peer.bootstrap(), as_server)] {
                let outcome = list_topics(&secrets, address, &settings);
                assert_eq!(outcome.is_ok(), is_accepted, "{settings}\n{outcome:?}");
                assert!(outcome.err().is_none_or(|error| error.contains("certificate")), "{settings}");
            }
        }
    }
}

#[test]
fn pinned_certificate_is_accepted_and_cannot_sign_others() {
    assert_trusts(
        "issue own own $leaf; issue bare bare subjectKeyIdentifier=hash; issue issued ca $leaf; issue old ca
         issue unfit unfit \"$ca keyUsage=digitalSignature\"; issue sibling ca $leaf
         for name in own bare issued old unfit; do
           cat $name.crt >>trust.crt; issue by-$name $name $leaf
         done
         issue v1-by-own own; issue ca-by-own own $ca; issue deep ca-by-own $leaf",
        &["own", "bare", "issued", "old", "unfit"],
        &["by-own", "by-bare", "by-issued", "by-old", "by-unfit", "v1-by-own", "ca-by-own", "deep", "sibling"],
    );
}

#[test]
fn version_1_and_ca_certificates_are_accepted_as_leaves() {
    assert_trusts(
        "issue old-root old-root; cat ca.crt old-root.crt >trust.crt
         issue old ca; issue middle ca $ca,pathlen:0; issue deep middle; issue a old-root; issue b old-root $leaf",
        &["old", "middle", "deep", "old-root", "a", "b"],
        &[],
    );
}

#[test]
fn chain_of_a_version_1_certificate_is_fully_validated() {
    assert_trusts(
        "cp ca.crt trust.crt; issue old ca; issue by-old old; issue new ca $leaf; issue by-new new
         issue short ca $ca,pathlen:0; issue extra short $ca; issue too-deep extra
         issue limited ca \"$ca nameConstraints=permitted\\;DNS:shop.test\"; issue constrained limited
         issue odd ca \"$ca 1.2.3.4=critical,DER:0500\"; issue mail ca \"$ca extendedKeyUsage=emailProtection\"
         mkdir fake; (cd fake; cp ../empty.cnf .; issue ca ca $ca; issue forged ca; cp forged.pem ..)",
        &["old"],
        &["by-old", "by-new", "too-deep", "constrained", "odd", "mail", "forged"],
    );
}

#[test]
fn pinned_and_version_1_certificates_expire() {
    let secrets = SecretsDir::new();
    secrets.shell(
        "openssl req -new -key ann.key -subj /CN=old | openssl x509 -req -CA ca.crt -CAkey ca.key -days 0 -out old.crt
         cat ann.key old.crt >old.pem; cat ca.crt expired.crt >trust.crt",
    );
    let server = secrets.start("ssl.truststore.location=trust.crt");
    for name in ["old", "expired"] {
        let settings = format!("{MTLS_CONFIG}ssl.keystore.location={name}.pem");
        wait_until(|| {
            list_topics(&secrets, server.listener("SSL"), &settings).is_err_and(|error| error.contains("Expired"))
        });
    }
}

#[test]
fn common_name_is_used_only_without_dns_subject_alt_names() {
    let secrets = SecretsDir::new();
    for (extensions, is_accepted) in [("", true), ("subjectAltName=IP:10.0.0.1", true), ("subjectAltName=DNS:a", false)]
    {
        secrets.shell(&format!("{ISSUE}issue localhost ca {extensions}"));
        let server = secrets.start(
            "listeners=SSL://127.0.0.1:0\nadvertised.listeners=SSL://localhost:0\nssl.keystore.location=localhost.pem",
        );
        assert_eq!(list_topics(&secrets, server.bootstrap(), MTLS_CONFIG).is_ok(), is_accepted, "{extensions}");
        assert_rejected(
            list_topics(&secrets, &format!("127.0.0.1:{}", server.port()), MTLS_CONFIG),
            "not valid for name",
        );
    }
}

#[test]
fn certificate_request_lists_the_issuer_of_a_pinned_certificate() {
    let secrets = SecretsDir::new();
    let server = secrets.start("ssl.truststore.location=forged.crt");
    let connect = format!("openssl s_client -connect {} -cert forged.pem </dev/null", server.listener("SSL"));
    let output = secrets.run(Command::new("sh").args(["-c", &connect])).unwrap().replace(' ', "");
    assert!(output.contains("CAnames\nCN=other-ca\n"), "{output}");
}

#[test]
fn self_signed_keytool_stores_work_on_both_sides() {
    require(&["keytool"]);
    let secrets = SecretsDir::new();
    for options in ["EC -groupname secp256r1", "EC -groupname secp384r1 -storetype JKS", "Ed25519"] {
        secrets.shell(&format!(
            "rm -f store; keytool -genkeypair -keyalg {options} -dname CN=a -ext san=ip:127.0.0.1 -keystore store \
             -storepass secret -keypass secret; keytool -exportcert -keystore store -storepass secret -file own.der"
        ));
        let stores = "ssl.keystore.location=store\nssl.keystore.password=secret\nssl.truststore.location=own.der";
        let server = secrets.start(stores);
        assert_accepted(list_topics(&secrets, server.listener("SSL"), &format!("{MTLS_CONFIG}{stores}")));
    }
}

#[test]
fn openssl_keys_load_or_are_rejected_with_the_specific_reason() {
    let secrets = SecretsDir::new();
    secrets.shell(
        "openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in ann.key -passout pass:secret | cat - ann.crt >des.pem
         openssl pkcs8 -topk8 -v1 PBE-SHA1-2DES -in ann.key -passout pass:secret | cat - ann.crt >two-key.pem
         openssl ec -in ann.key -no_public -out bare.key; cat bare.key ann.crt >bare.pem; cat bare.key next.crt >mixed.pem
         openssl pkcs12 -export -nokeys -in ca.crt -passout pass:secret -out trust.p12
         openssl req -x509 -nodes -newkey rsa:2047 -subj /CN=a -keyout small.pem -out small.pem
         openssl req -x509 -nodes -newkey rsa:2560 -subj /CN=a -keyout odd.pem -out odd.pem
         openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-521 -subj /CN=a -keyout big.pem -out big.pem",
    );
    let server = secrets.start("ssl.truststore.location=trust.p12\nssl.truststore.password=secret");
    let list_with = |file, password| {
        let settings = format!("{MTLS_CONFIG}ssl.keystore.location={file}\nssl.key.password={password}");
        list_topics(&secrets, server.listener("SSL"), &settings)
    };
    assert_accepted(list_with("des.pem", "secret"));
    assert_accepted(list_with("bare.pem", ""));
    assert_rejected(list_with("des.pem", "wrong"), "the password of the key is wrong");
    assert_rejected(list_with("two-key.pem", "secret"), "convert it with: openssl pkcs8");
    assert_rejected(list_with("mixed.pem", ""), "the first certificate does not match the key");
    assert_rejected(list_with("small.pem", ""), "the key is RSA with 2047 bits");
    assert_rejected(list_with("odd.pem", ""), "the key is RSA with 2560 bits");
    assert_rejected(list_with("big.pem", ""), "the key is ECDSA on another curve");
}
