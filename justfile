# Shorthands for the repository's scripts, which work without just.

set positional-arguments := true

[private]
default:
    @{{ quote(just_executable()) }} --list --unsorted

# Scale a demo app from zero under load
demo:
    cargo run --locked --profile demo --no-default-features -p zeroscale -- demo --load 10s

# Install zeroscale with cargo
install:
    cargo install --locked --path local

# Run the tests; arguments go to cargo test
test *arguments:
    tests/run "$@"

# Run the tests on a Kubernetes of their own, as root
cluster *arguments:
    tests/cluster/run "$@"

# Run the checks for a landing, or with `full` all tests or those of some parts, as root
ci *arguments:
    bash .ci/run "$@"

# Build the rustdoc of the crates
doc:
    cargo doc --locked --no-deps

# Check the dependencies against published advisories
advisories:
    .ci/advisories

# Fuzz the HTTP parsers
fuzz seconds="900" *targets:
    fuzz/run "$@"

# Compare with nginx and HAProxy
bench *arguments:
    bench/compare "$@"

# Build the archive and the Debian package
package dir="target/packages":
    deploy/package "$1"

# Build the images as OCI archives
images dir="target/images":
    deploy/images "$1"
