package listing

import (
	"os"
	"strings"

	"github.com/alecthomas/kong"
	"golang.org/x/term"
)

// ResolveLimit is a kong.ResolverFunc that lifts the default of --limit for output into a pipe or file, where nobody would
// notice that it was cut.
func ResolveLimit(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	if flag.Name == "limit" && strings.Contains(flag.Help, "0 for all") && !term.IsTerminal(int(os.Stdout.Fd())) {
		return "0", nil
	}
	return nil, nil
}
