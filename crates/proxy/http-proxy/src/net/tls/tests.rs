//! Handshakes over real sockets, and certificates that change meanwhile.

use super::current::Found;
use super::*;
use base64::prelude::{BASE64_STANDARD, Engine};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ProtocolVersion, RootCertStore};
use std::fs;
use std::os::unix::fs::symlink;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsConnector;

const NAME: &str = "x.local";

/// A certificate with its key, as PEM.
struct Made {
    der: CertificateDer<'static>,
    certificate: String,
    key: String,
}

fn made() -> Made {
    let rcgen::CertifiedKey { cert, signing_key } = rcgen::generate_simple_self_signed([NAME.to_owned()]).unwrap();
    let certificate = pem("CERTIFICATE", cert.der());
    let key = pem("PRIVATE KEY", &signing_key.serialize_der());
    Made { der: cert.der().clone(), certificate, key }
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
}

fn write(folder: &Path, made: &Made) {
    fs::write(folder.join("tls.crt"), &made.certificate).unwrap();
    fs::write(folder.join("tls.key"), &made.key).unwrap();
}

/// A folder containing `made`, checked on every handshake.
fn mounted(made: &Made) -> (TempDir, Settings) {
    let folder = TempDir::new().unwrap();
    write(folder.path(), made);
    let settings = Settings { check_every: Duration::ZERO, ..Settings::of(folder.path()) };
    (folder, settings)
}

fn wheel() -> Wheel {
    let wheel = Wheel::new();
    tokio::spawn(wheel.clone().drive(runtime::alarm::Alarm::of_the_runtime()));
    wheel
}

/// A connected pair of sockets: the client's and ours.
async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

struct Wants<'a> {
    shown: &'a CertificateDer<'static>,
    versions: &'a [&'static SupportedProtocolVersion],
    alpn: &'a [&'a str],
}

impl<'a> Wants<'a> {
    fn of(shown: &'a CertificateDer<'static>) -> Wants<'a> {
        Wants { shown, versions: rustls::ALL_VERSIONS, alpn: &[] }
    }
}

/// A client that accepts only the expected certificate.
fn connector(wants: &Wants<'_>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(wants.shown.clone()).unwrap();
    let mut config = ClientConfig::builder_with_provider(Arc::new(runtime::tls::provider()))
        .with_protocol_versions(wants.versions)
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = wants.alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
    TlsConnector::from(Arc::new(config))
}

/// Connects, and sends `hi`.
async fn shake(acceptor: &Acceptor, wants: &Wants<'_>) -> io::Result<(Option<ProtocolVersion>, Option<Vec<u8>>)> {
    let (client, ours) = pair().await;
    let asked = async {
        let mut stream = connector(wants).connect(ServerName::try_from(NAME).unwrap(), client).await?;
        stream.write_all(b"hi").await?;
        let mut answer = [0; 2];
        stream.read_exact(&mut answer).await?;
        assert_eq!(&answer, b"ho");
        let session = stream.get_ref().1;
        Ok((session.protocol_version(), session.alpn_protocol().map(<[u8]>::to_vec)))
    };
    let wheel = wheel();
    let served = async {
        let mut stream = acceptor.accept(ours, &wheel, |_| std::task::Poll::Pending).await?;
        let mut said = [0; 2];
        stream.read_exact(&mut said).await?;
        stream.write_all(b"ho").await?;
        stream.flush().await?;
        io::Result::Ok(())
    };
    let (asked, served) = tokio::join!(asked, served);
    asked.and_then(|asked| served.map(|()| asked))
}

#[tokio::test]
async fn the_clients_first_allowed_curve_is_taken_and_needs_no_second_hello() {
    use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
    let made = made();
    let (_folder, settings) = mounted(&made);
    let mut roots = RootCertStore::empty();
    roots.add(made.der.clone()).unwrap();
    for (allowed, offered, taken) in [
        (&[][..], runtime::tls::provider().kx_groups, X25519),
        (&[], vec![SECP256R1, SECP384R1, X25519], SECP256R1),
        (&[], vec![SECP384R1, X25519], SECP384R1),
        (&[], vec![SECP384R1], SECP384R1),
        (&["P-384"], vec![X25519, SECP384R1], SECP384R1),
        (&["P-256", "P-384"], vec![X25519, SECP384R1], SECP384R1),
        (&["P-256", "P-384"], vec![X25519, SECP256R1, SECP384R1], SECP256R1),
    ] {
        for version in rustls::ALL_VERSIONS {
            let curves = allowed.iter().map(ToString::to_string).collect();
            let acceptor = Acceptor::new(&Settings { min: Version::Tls12, curves, ..settings.clone() }).unwrap();
            let provider = CryptoProvider { kx_groups: offered.clone(), ..runtime::tls::provider() };
            let config = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&[version]);
            let config = config.unwrap().with_root_certificates(roots.clone()).with_no_client_auth();
            let (client, ours) = pair().await;
            let wheel = wheel();
            let connecting = TlsConnector::from(Arc::new(config)).connect(ServerName::try_from(NAME).unwrap(), client);
            let (client, ours) = tokio::join!(connecting, acceptor.accept(ours, &wheel, |_| Poll::Pending));
            client.unwrap();
            let ours = ours.unwrap();
            let session = ours.get_ref().1;
            assert_eq!(session.negotiated_key_exchange_group().unwrap().name(), taken.name(), "{offered:?}");
            if offered[0].name() == taken.name() {
                assert_eq!(session.handshake_kind(), Some(rustls::HandshakeKind::Full), "{offered:?}");
            }
        }
    }
}

#[tokio::test]
async fn version_and_protocol_are_agreed_on_as_settings_allow() {
    let made = made();
    let (_folder, settings) = mounted(&made);
    let newest = Acceptor::new(&settings).unwrap();
    for (alpn, agreed) in [
        (&[][..], None),
        (&["http/1.1"], Some("http/1.1")),
        (&["http/1.1", "h2"], Some("h2")),
        (&["x", "h2"], Some("h2")),
    ] {
        let got = shake(&newest, &Wants { alpn, ..Wants::of(&made.der) }).await.unwrap();
        let agreed = agreed.map(|name: &str| name.as_bytes().to_vec());
        assert_eq!(got, (Some(ProtocolVersion::TLSv1_3), agreed), "{alpn:?}");
    }
    let old = Wants { versions: &[&TLS12], ..Wants::of(&made.der) };
    let refused = shake(&newest, &old).await.unwrap_err();
    assert!(refused.to_string().contains("ProtocolVersion"), "{refused}");
    let suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384".to_owned();
    let min = Version::Tls12;
    let cipher_suites = vec![suite];
    let both = Acceptor::new(&Settings { min, cipher_suites, curves: vec!["P-256".to_owned()], ..settings.clone() });
    let both = both.unwrap();
    assert_eq!(shake(&both, &old).await.unwrap().0, Some(ProtocolVersion::TLSv1_2));
    assert_eq!(shake(&both, &Wants::of(&made.der)).await.unwrap().0, Some(ProtocolVersion::TLSv1_3));
    let max = Version::Tls12;
    let oldest = Acceptor::new(&Settings { min, max, ..settings }).unwrap();
    assert_eq!(shake(&oldest, &Wants::of(&made.der)).await.unwrap().0, Some(ProtocolVersion::TLSv1_2));
}

#[tokio::test]
async fn invalid_files_are_reported_at_startup() {
    let one = made();
    let other = made();
    let (folder, settings) = mounted(&Made { key: other.key.clone(), ..made() });
    let fault = |settings: &Settings| Acceptor::new(settings).map(drop).unwrap_err();
    assert!(fault(&settings).contains("do not make a pair"), "{}", fault(&settings));
    write(folder.path(), &Made { certificate: String::new(), ..made() });
    assert!(fault(&settings).contains("no certificate"), "{}", fault(&settings));
    write(folder.path(), &Made { key: "nonsense".to_owned(), ..one });
    assert!(fault(&settings).contains("the key cannot be read"), "{}", fault(&settings));
    fs::remove_file(folder.path().join("tls.key")).unwrap();
    assert!(fault(&settings).contains("tls.key: No such file"), "{}", fault(&settings));
    let curves = vec!["P-521".to_owned()];
    assert!(fault(&Settings { curves, ..settings }).contains("none of these curves"));
}

/// A folder as Kubernetes mounts a secret: the names lead through one link,
/// which is swapped.
#[tokio::test]
async fn a_folder_that_is_swapped_is_noticed_by_the_next_client() {
    let one = made();
    let other = made();
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    for (version, made) in [("..1", &one), ("..2", &other)] {
        fs::create_dir(at(version)).unwrap();
        write(&at(version), made);
    }
    symlink("..1", at("..data")).unwrap();
    for name in ["tls.crt", "tls.key"] {
        symlink(Path::new("..data").join(name), at(name)).unwrap();
    }
    let acceptor = Acceptor::new(&Settings { check_every: Duration::ZERO, ..Settings::of(folder.path()) }).unwrap();
    assert!(shake(&acceptor, &Wants::of(&one.der)).await.is_ok());
    symlink("..2", at("..data_tmp")).unwrap();
    fs::rename(at("..data_tmp"), at("..data")).unwrap();
    assert!(shake(&acceptor, &Wants::of(&other.der)).await.is_ok());
    assert!(shake(&acceptor, &Wants::of(&one.der)).await.is_err(), "the old one is gone");
}

#[tokio::test]
async fn a_broken_pair_leaves_the_old_one_and_is_reported_once() {
    let one = made();
    let other = made();
    let (folder, settings) = mounted(&one);
    let acceptor = Acceptor::new(&settings).unwrap();
    let look = || acceptor.shared.current.as_ref().unwrap().look();
    assert_eq!(look(), Found::Same);
    let broken = [
        Made { key: one.key.clone(), ..made() },
        Made { certificate: "nonsense".to_owned(), ..made() },
        Made { key: String::new(), ..made() },
    ];
    for broken in &broken {
        write(folder.path(), broken);
        assert_eq!([look(), look(), look()], [Found::Broken, Found::Same, Found::Same]);
        assert!(shake(&acceptor, &Wants::of(&one.der)).await.is_ok());
    }
    fs::remove_file(folder.path().join("tls.crt")).unwrap();
    assert_eq!([look(), look()], [Found::Broken, Found::Same]);
    assert!(shake(&acceptor, &Wants::of(&one.der)).await.is_ok());
    write(folder.path(), &other);
    assert_eq!([look(), look()], [Found::Another, Found::Same]);
    assert!(shake(&acceptor, &Wants::of(&other.der)).await.is_ok());
}

#[tokio::test]
async fn changes_within_one_tick_of_the_file_systems_clock_are_seen() {
    let (folder, settings) = mounted(&made());
    let acceptor = Acceptor::new(&settings).unwrap();
    for round in 0..50 {
        let made = made();
        write(folder.path(), &made);
        assert_eq!(acceptor.shared.current.as_ref().unwrap().look(), Found::Another, "round {round}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_files_are_checked_at_most_once_per_interval() {
    let (folder, settings) = mounted(&made());
    let acceptor = Acceptor::new(&Settings { check_every: CHECK_EVERY_STRICT, ..settings }).unwrap();
    let look = || acceptor.shared.current.as_ref().unwrap().look();
    write(folder.path(), &made());
    tokio::time::advance(Duration::from_secs(59)).await;
    assert_eq!(look(), Found::Same);
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(look(), Found::Another);
    write(folder.path(), &made());
    assert_eq!(look(), Found::Same);
}

#[tokio::test]
async fn a_silent_client_is_cut_off_and_gives_its_place_back() {
    let made = made();
    let (_folder, settings) = mounted(&made);
    let limits = Settings { handshake_timeout: Duration::from_millis(100), handshakes_max: 2, ..settings };
    let acceptor = Acceptor::new(&limits).unwrap();
    let wheel = wheel();
    let mut silent = Vec::new();
    let mut ours = Vec::new();
    for said in [&b""[..], b"\x16\x03\x01", b""] {
        let (mut client, our_end) = pair().await;
        client.write_all(said).await.unwrap();
        silent.push(client);
        ours.push(our_end);
    }
    let mut accept = |acceptor: &Acceptor| {
        let acceptor = acceptor.clone();
        let our_end = ours.remove(0);
        let wheel = wheel.clone();
        tokio::spawn(async move {
            acceptor.accept(our_end, &wheel, |_| std::task::Poll::Pending).await.map(drop).unwrap_err().kind()
        })
    };
    let first = accept(&acceptor);
    let second = accept(&acceptor);
    while acceptor.shared.under_way.load(Ordering::Relaxed) < 2 {
        tokio::task::yield_now().await;
    }
    assert_eq!(accept(&acceptor).await.unwrap(), ErrorKind::ResourceBusy);
    assert_eq!(silent[2].read(&mut [0; 8]).await.unwrap_or(0), 0, "closed at once");
    assert_eq!((first.await.unwrap(), second.await.unwrap()), (ErrorKind::TimedOut, ErrorKind::TimedOut));
    assert_eq!(silent[0].read(&mut [0; 8]).await.unwrap_or(0), 0);
    assert_eq!(acceptor.shared.under_way.load(Ordering::Relaxed), 0);
    assert!(shake(&acceptor, &Wants::of(&made.der)).await.is_ok());
}

#[tokio::test]
async fn only_plain_http_to_the_tls_port_gets_an_http_response() {
    let (_folder, settings) = mounted(&made());
    let acceptor = Acceptor::new(&settings).unwrap();
    let wheel = wheel();
    let long = format!("PUT / HTTP/1.1\r\nhost: a\r\nx: {}\r\n\r\n", "y".repeat(30_000));
    for (said, answered) in [
        ("GET / HTTP/1.1\r\nhost: a\r\n\r\n", true),
        ("OPTIONS * HTTP/1.1\r\n", true),
        (long.as_str(), true),
        ("GETTY", false),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", false),
        ("quit\r\n", false),
    ] {
        let (mut client, ours) = pair().await;
        let accepted = acceptor.accept(ours, &wheel, |_| std::task::Poll::Pending);
        let asked = async {
            client.write_all(said.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            let _ = client.read_to_end(&mut answer).await;
            String::from_utf8_lossy(&answer).into_owned()
        };
        let (accepted, answer) = tokio::join!(accepted, asked);
        assert!(accepted.is_err(), "{said:.20}");
        let expected = "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";
        assert_eq!(answer == expected, answered, "{said:.20}: {answer:?}");
    }
}

#[tokio::test]
async fn records_of_any_size_are_read_whole_up_to_each_kind_of_end() {
    let made = made();
    let (_folder, settings) = mounted(&made);
    let acceptor = Acceptor::new(&settings).unwrap();
    let wheel = wheel();
    let ends = [None, Some(ErrorKind::UnexpectedEof), Some(ErrorKind::InvalidData)];
    for (seed, end) in (0..18).zip(ends.into_iter().cycle()) {
        let mut random = fastrand::Rng::with_seed(seed);
        let sent = Vec::from_iter((0..random.usize(1..150_000)).map(|index| (index % 251) as u8));
        let mut buffer = vec![0; random.choice([100, 5000, 1 << 16]).unwrap()];
        let (client, ours) = pair().await;
        let sending = async {
            let name = ServerName::try_from(NAME).unwrap();
            let mut stream = connector(&Wants::of(&made.der)).connect(name, client).await.unwrap();
            for piece in sent.chunks(random.choice([50, 3000, 40_000]).unwrap()) {
                stream.write_all(piece).await.unwrap();
            }
            stream.flush().await.unwrap();
            match end {
                None => stream.shutdown().await.unwrap(),
                Some(ErrorKind::UnexpectedEof) => stream.get_mut().0.shutdown().await.unwrap(),
                Some(_) => {
                    // The forgery waits for the server's go-ahead, because it also voids what shares its read.
                    stream.read_u8().await.unwrap();
                    stream.get_mut().0.write_all(&[&[23, 3, 3, 0, 20][..], &[0; 20]].concat()).await.unwrap();
                    let alert = stream.read_u8().await.unwrap_err();
                    assert!(alert.to_string().contains("BadRecordMac"), "{seed}: {alert}");
                }
            }
            stream
        };
        let reading = async {
            let stream = acceptor.accept(ours, &wheel, |_| Poll::Pending).await.unwrap();
            let mut socket = socket::Socket::Tls(Box::new(stream.into()));
            let mut received = Vec::<u8>::new();
            loop {
                let read = poll_fn(|cx| socket.poll_read_pieces(cx, &mut buffer, |piece| received.extend(piece))).await;
                if !matches!(read, Ok(true)) {
                    assert!(received == sent && read.err().map(|error| error.kind()) == end, "{seed}");
                    return;
                }
                if received.len() == sent.len() && end == Some(ErrorKind::InvalidData) {
                    socket.write_u8(0).await.unwrap();
                }
            }
        };
        tokio::join!(sending, reading);
    }
}
