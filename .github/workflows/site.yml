# Builds the manual as a site, which fails on a dead link, and publishes that of main on GitHub Pages.
# Where Pages is not turned on, as in most forks, it only builds.
name: site

on:
  push:
    branches: [main]
  pull_request:
    paths: ["docs/**", "*.md"]
  workflow_dispatch:

permissions:
  contents: read
  pages: read

concurrency: site-${{ github.ref }}

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
          cache-dependency-path: docs/.vitepress/package-lock.json
      - id: pages
        if: github.ref == 'refs/heads/main' && github.event.repository.has_pages
        uses: actions/configure-pages@v6
      - run: npm ci && npm run build
        working-directory: docs/.vitepress
        env:
          SITE_BASE: ${{ steps.pages.outputs.base_path }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: docs/.vitepress/dist

  publish:
    if: github.ref == 'refs/heads/main' && github.event.repository.has_pages
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
