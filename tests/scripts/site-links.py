"""Fails if a page of the built manual links to a file that the website lacks.

    python site-links.py FOLDER

The tests check the links in docs/. This checks them after deploy/manual.sh has split it into two books.
"""

import re
import sys
from pathlib import Path

# mdBook's pages that repeat or replace the others, with links from another place.
GENERATED_PAGES = {"print.html", "404.html"}


def broken_links(page: Path) -> list[str]:
    """The relative links of a page that lead to no file."""
    links = re.findall(r'(?:href|src)="([^"#:]+)[#"]', page.read_text())
    return [f"{page}: {link}" for link in links if not (page.parent / link).exists()]


def main(site: Path) -> None:
    """Checks all pages."""
    pages = [page for page in site.rglob("*.html") if page.name not in GENERATED_PAGES]
    if not pages:
        sys.exit(f"{site} has no pages: run `make manual`")
    if broken := [link for page in pages for link in broken_links(page)]:
        sys.exit("\n".join(["these links lead nowhere:", *broken]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
