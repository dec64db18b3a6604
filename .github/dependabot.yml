version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /fuzz, /bench/baselines]
    schedule:
      interval: monthly
    # A major update stays apart, because the released API may name the crate's types.
    groups:
      crates:
        update-types: [minor, patch]
  - package-ecosystem: npm
    directory: /crates/tools/dashboard/web
    schedule:
      interval: monthly
    groups:
      packages:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
