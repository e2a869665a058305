#!/usr/bin/env bash
# Builds the manual into FOLDER, and the contributors' book into FOLDER/contributing.
#   deploy/manual.sh FOLDER
# In docs/ the pages of both link to each other as plain files. The books are built from copies whose links fit the website.
set -euo pipefail
site=$(realpath -m "${1:?folder for the website}")
cd "$(dirname "$0")/../docs"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# relink BOOK EXPRESSION
relink() { find "$work/$1" -name '*.md' -exec sed -i -E "$2" {} +; }

cp -r . "$work/manual"
mkdir "$work/contributing"
mv "$work"/manual/{architecture.md,decisions,development} "$work/contributing"
relink manual 's#\]\((\.\./)?(architecture\.md|decisions/|development/)#](\1contributing/\2#g'
sed -i 's#contributing/development/SUMMARY.md#contributing/architecture.md#' "$work/manual/start.md"
mdbook build "$work/manual" --dest-dir "$site"

sed 's/^title = .*/title = "Tidewire for contributors"/' book.toml >"$work/contributing/book.toml"
rm "$work/contributing/development/SUMMARY.md"
relink contributing 's#\]\(((\.\./)?(concepts/|guides/|reference/|paths/|tutorial|troubleshooting|install))#](../\1#g'
sed -E 's#\]\(#](development/#; s#development/\.\./##' development/SUMMARY.md >"$work/contributing/SUMMARY.md"
mdbook build "$work/contributing" --dest-dir "$site/contributing"
