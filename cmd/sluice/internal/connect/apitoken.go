package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// ownTokenFile is where a user keeps a token, "" if there is no such place.
func ownTokenFile() string {
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "sluice", "token")
}

// Token finds what to show to the API, "" for nothing. It is never an argument, which a list of processes would show.
func (a *APIFlags) Token() (string, error) {
	a.withheld = ""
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
		fmt.Fprintf(output.Stderr, "sluice: warning: other users of this machine can read the token in %s: run chmod 600 %s, and replace the token if it may have been exposed\n", path, path)
	}
	token := strings.TrimSpace(string(text))
	if token == "" && a.TokenFile == "" {
		return "", nil // the shell has emptied it: sluice token create ... > FILE
	}
	if token == "" || strings.ContainsAny(token, " \t\r\n") {
		return "", fmt.Errorf("%s contains no token: expected a single line, as printed by sluice token create", path)
	}
	if a.TokenFile == "" {
		return a.savedTokenFor(token)
	}
	return token, nil
}
