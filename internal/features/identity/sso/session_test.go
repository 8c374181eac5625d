package sso

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
)

func TestASessionIsValidOnlyAsIssued(t *testing.T) {
	service := func(role rbac.Role, secrets ...string) *Service {
		return New(Config{Mapping: &httpauth.ClaimMapping{Roles: map[string]rbac.Role{"staff": role}}, Secrets: secrets, People: &people.Directory{}}, nil)
	}
	issue := func(s *Service, who auth.Principal, expires time.Time) string {
		return s.issue(&session{Name: who.Name, Role: who.Role, Scope: who.Scope, Expires: expires.Unix()})
	}
	now := time.Now()
	later := now.Add(time.Hour)
	ann := auth.Principal{Name: "ann", Role: rbac.Viewer, Credential: "oidc", Scope: &rbac.Scope{Groups: []string{"north"}}}
	s := service(rbac.Viewer, "first", "")
	valid := issue(s, ann, later)
	if got, err := service(rbac.Viewer, "second", "first").Verify(valid, now); err != nil || !reflect.DeepEqual(got, ann) {
		t.Errorf("during a rotation of the secret: got %+v, %v", got, err)
	}
	admin := issue(s, auth.Principal{Name: "ann", Role: rbac.Admin}, later)
	for name, credential := range map[string]string{
		"expired":         issue(s, ann, now),
		"empty secret":    issue(service(rbac.Viewer, ""), ann, later),
		"another mapping": issue(service(rbac.Admin, "first"), ann, later),
		"altered":         admin[:strings.LastIndex(admin, ".")] + valid[strings.LastIndex(valid, "."):],
	} {
		if got, err := s.Verify(credential, now); err == nil {
			t.Errorf("%s: accepted as %+v", name, got)
		}
	}
}
