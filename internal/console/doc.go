// Package console serves the pages for people: HTML that is rendered on the node, a style sheet and small ES modules, all
// part of the binary.
//
// The console is a client of the HTTP API. Each visit gets a client whose requests go through the node's own handler, in
// this process, with the visitor's token, certificate and address. So roles, limits and the audit log are those of the
// API, and a page can show or do nothing that its visitor could not with curl. The role of a page only decides between
// the page and the login.
//
// It owns the cookies of FORMAT.md and no other lasting state (dashboards are cluster settings, and a slow list of sensors is kept
// for minutes): any node answers any request, and nothing runs while nobody looks.
//
// Invariants:
//
//   - GET changes nothing. What a browser posts for another site is refused by package httpapi.
//   - The cookie of a login counts at the pages alone, never at the API.
//   - Text of others reaches a page only through html/template, and the content security policy allows nothing inline
//     and nothing from elsewhere.
//   - Pages and forms work without JavaScript, which keeps them fresh, shows progress and draws plots.
//
// A page is an entry in the list of pages.go, a handler, and a file in templates/.
//
//	pages, err := console.New(logger, console.Config{Node: "n0", Secrets: []string{secret}}, srv)
//	if err != nil {
//		return err
//	}
//	srv.Mount(pages)
package console
