package datacmd

import (
	"fmt"
	"io"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// printSuggestions prints each mapping that is suggested for the unread topics of a fleet, as a command that installs it.
func printSuggestions(w io.Writer, causes []v1.CauseCount) {
	printed := map[string]bool{}
	for _, cause := range causes {
		for _, r := range cause.Examples {
			m := r.Mapping
			if cause.Cause != v1.CauseUnreadTopic || m == nil || printed[m.Name] {
				continue
			}
			printed[m.Name] = true
			fmt.Fprintf(w, "\nTo store topics such as %s:\n", output.Printable(r.Topic))
			if m.Ready {
				fmt.Fprintf(w, "sluice mapping set --ready %s\n", m.Name)
				continue
			}
			fmt.Fprintf(w, "sluice mapping set %s --rules - <<'END'\n", m.Name)
			for line := range strings.Lines(m.Rules) {
				fmt.Fprintln(w, output.Printable(strings.TrimSuffix(line, "\n")))
			}
			fmt.Fprintln(w, "END")
		}
	}
}
