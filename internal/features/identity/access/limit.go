package access

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

const (
	// Kind names the kind of settings, and its only document.
	Kind = "access"
	// BytesMax is more than the document needs.
	BytesMax = 256
	// File is the copy of the document in the data directory.
	File = "access.json"
)

// Limit is the most that any node grants without credentials.
type Limit struct {
	Anonymous rbac.Role `json:"anonymous"`
	Declared  bool      `json:"declared,omitempty"` // by an administrator, so configurations no longer change it
}

// Closed returns the limit of a closed cluster.
func Closed() Limit { return Limit{Anonymous: rbac.None, Declared: true} }

// Text returns the document.
func (l Limit) Text() string {
	text, _ := json.Marshal(l) // a string and a boolean
	return string(text)
}

// Parse decodes a document. An empty one limits nothing, and an unreadable one closes the API.
func Parse(text string) Limit {
	if text == "" {
		return Limit{Anonymous: rbac.Admin}
	}
	var l Limit
	if json.Unmarshal([]byte(text), &l) != nil || !slices.Contains(rbac.Roles, l.Anonymous) {
		return Closed()
	}
	return l
}

// Check implements settings.Kind.Check.
func Check(texts map[string]string, name string) error {
	if Parse(texts[name]).Text() != texts[name] {
		return errors.New("invalid role: use none, telemetry, viewer, operator or admin")
	}
	return nil
}

// Stored returns the last limit that the node with a data directory has known.
func Stored(dir string) Limit {
	text, err := os.ReadFile(filepath.Join(dir, File))
	if errors.Is(err, fs.ErrNotExist) {
		return Parse("")
	}
	if err != nil || len(text) == 0 {
		return Closed()
	}
	return Parse(string(text))
}

func includes(a, b rbac.Role) bool { return b == rbac.None || a.May(b) }

// intersect returns the widest role that both include.
func intersect(a, b rbac.Role) rbac.Role {
	switch {
	case includes(a, b):
		return b
	case includes(b, a):
		return a
	}
	return rbac.None
}

// Node is the report of one node.
type Node struct {
	Configured rbac.Role
	Limit      rbac.Role
}

// Granted returns the role of unauthenticated requests to the node.
func (n Node) Granted() rbac.Role { return intersect(n.Configured, n.Limit) }

// widest returns the narrowest role that includes what any of the nodes grants.
func widest(nodes []Node) rbac.Role {
	for _, role := range rbac.Roles {
		if !slices.ContainsFunc(nodes, func(n Node) bool { return !includes(role, n.Granted()) }) {
			return role
		}
	}
	return rbac.None
}

// derive returns the limit that follows from the reports of all nodes.
func derive(current rbac.Role, nodes []Node) rbac.Role {
	first := nodes[0].Configured
	if first != rbac.Admin && !slices.ContainsFunc(nodes, func(n Node) bool { return n.Configured != first }) {
		return first
	}
	return intersect(current, widest(nodes))
}
