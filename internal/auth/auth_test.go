package auth

import (
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func TestRolesIncludeOthers(t *testing.T) {
	want := map[rbac.Role]string{ // by what is needed: yes or no for none, telemetry, viewer, operator, admin
		rbac.Anybody: "yyyyy", rbac.Telemetry: "nynyy", rbac.Viewer: "nnyyy", rbac.Operator: "nnnyy", rbac.Admin: "nnnny", rbac.None: "nnnnn", "": "nnnnn", "root": "nnnnn",
	}
	for need, answers := range want {
		for i, r := range rbac.Roles {
			if got := r.May(need); got != (answers[i] == 'y') {
				t.Errorf("%s may what %q needs: %v", r, need, got)
			}
		}
		if rbac.Role("").May(need) != (need == rbac.Anybody) || rbac.Role("root").May(need) != (need == rbac.Anybody) {
			t.Errorf("a role that is none may what %q needs", need)
		}
	}
}
