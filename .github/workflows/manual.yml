---
# Publishes the manual on GitHub Pages.
#
# The job is skipped until you choose "GitHub Actions" as the source under Settings > Pages, and set the repository
# variable MESOSCTL_PUBLISH_MANUAL to true.
name: manual
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
  pages: write
  id-token: write
concurrency:
  group: manual
jobs:
  publish:
    if: vars.MESOSCTL_PUBLISH_MANUAL == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: make docs
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site
      - id: deployment
        uses: actions/deploy-pages@v5
