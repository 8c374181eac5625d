package auth

import "testing"

func TestRolesIncludeOthers(t *testing.T) {
	want := map[Role]string{ // by what is needed: yes or no for none, telemetry, viewer, operator, admin
		Anybody: "yyyyy", Telemetry: "nynyy", Viewer: "nnyyy", Operator: "nnnyy", Admin: "nnnny", None: "nnnnn", "": "nnnnn", "root": "nnnnn",
	}
	for need, answers := range want {
		for i, r := range Roles {
			if got := r.May(need); got != (answers[i] == 'y') {
				t.Errorf("%s may what %q needs: %v", r, need, got)
			}
		}
		if Role("").May(need) != (need == Anybody) || Role("root").May(need) != (need == Anybody) {
			t.Errorf("a role that is none may what %q needs", need)
		}
	}
}
