package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestOnlyAdminsChangeTheConsumersOfSinksAndModels(t *testing.T) {
	n, secrets, _ := guarded(t, httpapi.Config{})
	names := map[string]bool{"sink:lake": true, "%73ink%3Alake": true, "model:wear": true, "sinks": false, "team:sink:x": false}
	for name, managed := range names {
		for _, route := range []string{"PUT %s", "DELETE %s", "POST %s/seek?to=latest", "POST %s/commit", "POST %s/accept-loss", "GET %s"} {
			method, path, _ := strings.Cut(fmt.Sprintf(route, "/api/v1/feed/consumers/"+name), " ")
			for _, role := range []rbac.Role{rbac.Operator, rbac.Admin} {
				want := managed && role == rbac.Operator && method != "GET"
				if got := n.answers(method, path, secrets[role]); (got == http.StatusForbidden) != want {
					t.Errorf("%s %s as %s: status %d, want a refusal: %v", method, path, role, got, want)
				}
			}
		}
	}
}
