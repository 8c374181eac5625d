package connect

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const defaultAPI = "http://127.0.0.1:8080"

// originsFile has the addresses that get the saved token. Each line is a digest of the token and an origin, so a new token
// begins without any.
func originsFile() string { return ownTokenFile() + ".origins" }

func tokenDigest(token string) string {
	sum := sha256.Sum256([]byte(token))
	return fmt.Sprintf("%x", sum[:8])
}

// originOf returns SCHEME://HOST:PORT, or "" for an invalid address.
func originOf(address string) string {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || u.Hostname() == "" {
		return ""
	}
	host := strings.ToLower(u.Hostname())
	if host == "localhost" {
		host = "127.0.0.1"
	}
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	return u.Scheme + "://" + net.JoinHostPort(host, cmp.Or(u.Port(), port))
}

func originsOf(list string) (origins []string) {
	for address := range strings.SplitSeq(list, ",") {
		if origin := originOf(address); origin != "" && !slices.Contains(origins, origin) {
			origins = append(origins, origin)
		}
	}
	return origins
}

// environmentOrigins returns the addresses that commands use without --api.
func environmentOrigins() []string {
	list := cmp.Or(os.Getenv("SLUICE_API"), defaultAPI)
	if nodes := os.Getenv(NodesEnv); strings.HasPrefix(nodes, list+",") {
		list = nodes
	}
	return originsOf(list)
}

// boundOrigins returns the addresses that get a token. Its first use at an address of the environment binds it to all of those.
func boundOrigins(token, target string) (origins []string, _ error) {
	text, err := os.ReadFile(originsFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the addresses of the saved token: %w", err)
	}
	digest := tokenDigest(token)
	for line := range strings.Lines(string(text)) {
		if address, found := strings.CutPrefix(line, digest+" "); found {
			origins = append(origins, originsOf(address)...)
		}
	}
	if len(origins) > 0 {
		return origins, nil
	}
	origins = environmentOrigins()
	if slices.Contains(origins, target) {
		var lines []byte
		for _, origin := range origins {
			lines = fmt.Appendln(lines, digest, origin)
		}
		if err := vfs.ReplaceFile(originsFile(), lines, 0o600); err != nil {
			fmt.Fprintf(output.Stderr, "sluice: warning: the saved token is not bound to its cluster: %v; use --token-file for a read-only token\n", err)
		}
	}
	return origins, nil
}

// AtNode returns the flags for one node, whose address is in a.API or has been reported by the cluster there.
func (a APIFlags) AtNode(address string) APIFlags {
	if given := originsOf(a.API); !slices.Contains(given, originOf(address)) {
		a.reportedBy = a.API
	}
	a.API = address
	return a
}

// confidential reports whether a request to an origin is encrypted or stays on this machine.
func confidential(origin string) bool {
	u, err := url.Parse(origin)
	if err != nil {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || ip.IsLoopback()
}

// savedTokenFor returns the token if a.API belongs to its cluster. Otherwise, it returns "" and records the remedy.
func (a *APIFlags) savedTokenFor(token string) (string, error) {
	target := originOf(cmp.Or(a.API, defaultAPI))
	bound, err := boundOrigins(token, target)
	if err != nil {
		return "", err
	}
	reporters := originsOf(a.reportedBy)
	foreign := func(origin string) bool { return !slices.Contains(bound, origin) }
	if !foreign(target) || confidential(target) && len(reporters) > 0 && !slices.ContainsFunc(reporters, foreign) {
		return token, nil
	}
	a.withheld = fmt.Sprintf("the saved token was not sent, because it is for %s. If %s is the same cluster, run: echo '%s %[2]s' >> '%[4]s'",
		strings.Join(bound, ", "), target, tokenDigest(token), originsFile())
	return "", nil
}
