package console

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

//go:embed templates
var templateFiles embed.FS

var templates sync.Map // *template.Template by name

// templateOf is the frame and the shared parts, with a file as "main".
func templateOf(name string) (*template.Template, error) {
	if t, ok := templates.Load(name); ok {
		return t.(*template.Template), nil
	}
	text, err := templateFiles.ReadFile("templates/" + name + ".html")
	if err != nil {
		return nil, err
	}
	t, err := template.New("").Funcs(functions).ParseFS(templateFiles, "templates/parts/*.html")
	if err != nil {
		return nil, err
	}
	if _, err := t.New("main").Parse(string(text)); err != nil {
		return nil, err
	}
	templates.Store(name, t)
	return t, nil
}

func render(name string, f *frame, parts ...string) ([]byte, error) {
	t, err := templateOf(name)
	if err != nil {
		return nil, fmt.Errorf("read template %s: %w", name, err)
	}
	var html bytes.Buffer
	for _, part := range parts {
		if err := t.ExecuteTemplate(&html, part, f); err != nil {
			return nil, fmt.Errorf("render template %s: %w", name, err)
		}
	}
	return html.Bytes(), nil
}

// frame is the dot of a template.
type frame struct {
	*visit
	Title string
	Data  any
}

type link struct {
	Path, Text string
	Current    bool
}

// Nodes are this page at each node, for those who may see the status.
func (f *frame) Nodes() (out []link) {
	if f.console.cfg.Nodes == nil || !f.May(rbac.Viewer) {
		return nil
	}
	nodes := f.console.cfg.Nodes()
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	own := ""
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == f.Node() }); i >= 0 {
		own = nodes[i].HTTP
	}
	for _, n := range nodes {
		out = append(out, link{Path: originOf(f.r, own, n.HTTP) + f.Here(), Text: fmt.Sprintf("%s, zone %s", n.ID, n.Zone), Current: n.ID == f.Node()})
	}
	return out
}

// originOf is where a visitor finds another node. If that is on the host of this one, it has the name by which the visitor has
// come: cookies go by it.
func originOf(r *http.Request, own, other string) string {
	u := url.URL{Scheme: "http", Host: other}
	if r.TLS != nil {
		u.Scheme = "https"
	}
	here, asked := url.URL{Host: own}, url.URL{Host: r.Host}
	if u.Hostname() == here.Hostname() && asked.Port() == here.Port() {
		u.Host = net.JoinHostPort(asked.Hostname(), u.Port())
	}
	return u.String()
}

// Node answers.
func (f *frame) Node() telemetry.NodeID { return f.console.cfg.Node }

// Version is that of the node.
func (f *frame) Version() string { return f.console.cfg.Version }

// Who visits.
func (f *frame) Who() auth.Principal { return f.who }

// LoggedIn reports whether there is a login to end.
func (f *frame) LoggedIn() bool { return f.loggedIn && f.who.Name != "" }

// Notice says what the form before has done.
func (f *frame) Notice() string { return f.notice }

// Posted reports whether the page answers a form, and so cannot be asked for again.
func (f *frame) Posted() bool { return f.r.Method == http.MethodPost }

// Theme is light or dark, or "" for that of the system.
func (f *frame) Theme() string {
	if c, err := f.r.Cookie("sluice-theme"); err == nil && (c.Value == "light" || c.Value == "dark") {
		return c.Value
	}
	return ""
}

// Query is a parameter of the address.
func (f *frame) Query(name string) string { return f.r.URL.Query().Get(name) }

// With is this address with parameters replaced.
func (f *frame) With(pairs ...string) string { return f.with(pairs...) }

// Here is path and query of this page, or of that with the form which it answers.
func (f *frame) Here() string { return f.here() }

func (v *visit) here() string {
	if v.r.Method == http.MethodPost {
		return v.cameFrom()
	}
	return localPath(v.with(), "/")
}

// cameFrom is the page with the form that was posted, else the entry of the navigation above this page.
func (v *visit) cameFrom() string {
	section := "/"
	if groupOf(v.page) != nil {
		section = v.page.entry()
	}
	if u, err := url.Parse(v.r.Referer()); err == nil && u.Host != "" && v.r.Method == http.MethodPost {
		return localPath(u.RequestURI(), section)
	}
	return section
}

type pager struct{ First, Next string }

// Pager leads through a list by the parameter "cursor".
func (f *frame) Pager(next string) (p pager) {
	if f.Query("cursor") != "" {
		p.First = f.with("cursor", "")
	}
	if next != "" {
		p.Next = f.with("cursor", next)
	}
	return p
}
