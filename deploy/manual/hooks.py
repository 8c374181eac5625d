"""MkDocs hooks, so that the same Markdown works in the repository and on the site."""

import logging
import posixpath
import re
from pathlib import Path
from typing import Any

from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).parents[2]
REPOSITORY = "https://github.com/sluice-iot/sluice/blob/main/"
# Pages outside docs that the search must find, with their places on the site.
INCLUDED = {"telemetry/PAYLOAD.md": "reference/payloads.md", "CHANGELOG.md": "changelog.md", "SECURITY.md": "vulnerabilities.md"}
GITHUB = MarkdownIt("commonmark").enable("table")
LINK = re.compile(r"(?<=\]\()(?![a-z]+:)[^)#\s]+")


def resolve(source: str, link: str) -> str:
    """Returns the page on the site, or the URL, for a link in a file of the repository."""
    path = posixpath.normpath(posixpath.join(posixpath.dirname(source), link))
    return path.removeprefix("docs/") if path.startswith("docs/") else INCLUDED.get(path, REPOSITORY + path)


def on_config(config: MkDocsConfig) -> None:
    """Makes a tab of each heading in docs/README.md, and a section of each table row."""
    runbooks = sorted(f"runbooks/{path.name}" for path in (ROOT / "docs/runbooks").glob("*.md"))
    listed = set(runbooks)
    tabs: dict[str, list[Any]] = {}
    for title, body in re.findall(r"^## (.*)\n((?:(?!## ).*\n)*)", (ROOT / "docs/README.md").read_text(), re.MULTILINE):
        for line in body.splitlines():
            pages = [page for link in LINK.findall(line) if (page := resolve("docs/README.md", link)) not in listed]
            listed.update(pages)
            if pages:
                topic = re.match(r"\| \[?([^]|]+)", line)
                tabs.setdefault(title, []).extend([{topic[1].strip(): pages}] if topic else pages)
    config["nav"] = [{"Home": "README.md"}, *({title: pages} for title, pages in tabs.items()), {"Runbooks": runbooks}]


def on_files(files: Files, config: MkDocsConfig) -> None:
    for source, page in INCLUDED.items():
        files.append(File.generated(config, page, abs_src_path=str(ROOT / source)))


def indent_lists(markdown: str) -> str:
    """Python-Markdown needs the content of a list item indented by four, and a blank line before the next item."""
    lines = markdown.split("\n")
    items = [token for token in GITHUB.parse(markdown) if token.type == "list_item_open"]
    starts = {item.map[0] for item in items if item.map}
    for item in items:
        first, end = item.map or (0, 0)
        lines[first + 1 : end] = [" " * (3 - len(item.info + item.markup)) + line for line in lines[first + 1 : end]]
    return "\n".join("\n" + line if i in starts else line for i, line in enumerate(lines))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    here = page.file.src_uri
    source = next((source for source, place in INCLUDED.items() if place == here), f"docs/{here}")

    def rewrite(link: re.Match[str]) -> str:
        target = resolve(source, link[0])
        return target if target.startswith(REPOSITORY) else posixpath.relpath(target, posixpath.dirname(here) or ".")

    return LINK.sub(rewrite, indent_lists(markdown))


def on_page_content(html: str, page: Page, **_: object) -> str:
    """Fails the build if a page has another structure than on GitHub."""
    expected = GITHUB.render(page.file.content_string)
    for tag in ("<li>", "<pre", "<tr>", "<ol"):
        if html.count(tag) != expected.count(tag):
            logging.getLogger("mkdocs.hooks").warning("%s: %d of %s, expected %d", page.file.src_uri, html.count(tag), tag, expected.count(tag))
    # GitHub needs a backslash before a pipe in a table, even in code. Python-Markdown would show it.
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)
