package api_test

import (
	"cmp"
	"os"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

// Each feature admits limited credentials to its own routes. This list shows them all, so that none is admitted by mistake.
// A line has the route, the action, the check of device groups, and whether the groups must be managed.
func TestLimitedCredentialsReachOnlyTheListedRoutes(t *testing.T) {
	text, err := os.ReadFile("testdata/access.txt")
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(text)), "\n")
	for pattern, access := range start(t, httpapi.Config{}).cluster.Server.Accesses() {
		line := pattern + " " + cmp.Or(string(access.Action), "-")
		if access.Also != "" {
			line += "+" + string(access.Also)
		}
		check := "-"
		if access.Confine != nil {
			check = strings.TrimSuffix(path.Ext(runtime.FuncForPC(reflect.ValueOf(access.Confine).Pointer()).Name())[1:], "-fm")
		}
		line += " " + check
		if access.Managed {
			line += " managed"
		}
		if i := slices.Index(listed, line); i >= 0 {
			listed = slices.Delete(listed, i, i+1)
		} else {
			t.Errorf("testdata/access.txt lacks: %s", line)
		}
	}
	for _, line := range listed {
		t.Errorf("no route matches: %s", line)
	}
}
