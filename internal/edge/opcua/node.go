package opcua

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/gopcua/opcua/ua"
)

// node is a configured node ID.
type node struct {
	namespace  string // ns=INDEX or nsu=URI
	identifier string // such as i=1001
}

// parseNode is stricter than the library, which takes any text for a string identifier.
func parseNode(text string) (n node, ok bool) {
	n = node{"ns=0", strings.TrimSpace(text)}
	if strings.HasPrefix(n.identifier, "ns") {
		namespace, identifier, _ := strings.Cut(n.identifier, ";")
		n = node{strings.TrimSpace(namespace), strings.TrimSpace(identifier)}
	}
	kind, value, _ := strings.Cut(n.identifier, "=")
	if value == "" || n.namespace == "nsu=" || !slices.Contains([]string{"i", "s", "g", "b"}, kind) {
		return n, false
	}
	if kind == "g" {
		n.identifier = "g=" + strings.Trim(value, "{}")
	}
	_, err := n.resolve([]string{strings.TrimPrefix(n.namespace, "nsu=")})
	return n, err == nil
}

// resolve returns the ID on a server with the given namespace array.
func (n node) resolve(namespaces []string) (*ua.NodeID, error) {
	if uri, ok := strings.CutPrefix(n.namespace, "nsu="); ok {
		index := slices.Index(namespaces, uri)
		if unescaped, err := url.PathUnescape(uri); index < 0 && err == nil {
			index = slices.Index(namespaces, unescaped)
		}
		if index < 0 {
			return nil, fmt.Errorf("the server has no namespace %q; it has %.300q", uri, strings.Join(namespaces, ", "))
		}
		n.namespace = fmt.Sprint("ns=", index)
	}
	return ua.ParseNodeID(n.namespace + ";" + n.identifier)
}
