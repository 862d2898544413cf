# `make docs` builds the site into build/site. `python3 -m http.server -d build/site` serves it.
site_name: Troupe
docs_dir: ../../docs
site_dir: ../../build/site
use_directory_urls: false
hooks: [hooks.py]
extra_javascript: [tabs.js]
theme:
  name: material
  custom_dir: theme
  font: false
  features: [navigation.tabs, navigation.top, search.highlight]
plugins: [search]
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/name:pymdownx.slugs.gfm
