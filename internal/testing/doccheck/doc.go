// Package doccheck tests that the documentation matches the repository. It contains only tests.
//
// In every Markdown file, relative links, images and anchors must resolve, and cited tests, source files, packages,
// make targets and -run, -bench and -fuzz patterns must exist. Pages and anchors that source files cite must exist too.
// External URLs are not fetched, and no cited command is run.
package doccheck
