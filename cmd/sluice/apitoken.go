package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/alecthomas/kong"
)

// ownTokenFile is where a user keeps a token, "" if there is no such place.
func ownTokenFile() string {
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "sluice", "token")
}

// token finds what to show to the API, "" for nothing. It is never an argument, which a list of processes would show.
func (a *apiFlag) token() (string, error) {
	if a.TokenFile == "" {
		if token := strings.TrimSpace(os.Getenv("SLUICE_TOKEN")); token != "" {
			return token, nil
		}
	}
	path := a.TokenFile
	if path == "" {
		path = ownTokenFile()
		if _, err := os.Stat(path); err != nil {
			return "", nil
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	if st, err := os.Stat(path); err == nil && st.Mode().IsRegular() && st.Mode().Perm()&0o077 != 0 {
		fmt.Fprintf(stderr, "sluice: warning: other users of this machine can read the token in %s: chmod 600 %s, and make a new token if somebody may have\n", path, path)
	}
	token := strings.TrimSpace(string(text))
	if token == "" && a.TokenFile == "" {
		return "", nil // the shell has emptied it: sluice token create ... > FILE
	}
	if token == "" || strings.ContainsAny(token, " \t\r\n") {
		return "", fmt.Errorf("%s holds no token: it should have one line, as sluice token create prints it", path)
	}
	return token, nil
}

// sayRoles puts the role that a command needs into its help.
func sayRoles(n *kong.Node) {
	if n.Tag != nil && n.Tag.Has("role") && n.Tag.Get("role") != "anybody" {
		n.Detail = strings.TrimSpace(n.Detail + "\n\nWhere the API asks for a token, this needs the role " + n.Tag.Get("role") + ".")
	}
	for _, child := range n.Children {
		sayRoles(child)
	}
}
