package sso

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
)

func TestASessionIsValidOnlyAsIssued(t *testing.T) {
	service := func(role auth.Role, secrets ...string) *Service {
		return New(Config{Mapping: &httpauth.ClaimMapping{Roles: map[string]auth.Role{"staff": role}}, Secrets: secrets, People: &people.Directory{}}, nil)
	}
	issue := func(s *Service, who auth.Principal, expires time.Time) string {
		return s.issue(&session{Name: who.Name, Role: who.Role, Scope: who.Scope, Expires: expires.Unix()})
	}
	now := time.Now()
	later := now.Add(time.Hour)
	ann := auth.Principal{Name: "ann", Role: auth.Viewer, Credential: "oidc", Scope: &auth.Scope{Groups: []string{"north"}}}
	s := service(auth.Viewer, "first", "")
	valid := issue(s, ann, later)
	if got, err := service(auth.Viewer, "second", "first").Verify(valid, now); err != nil || !reflect.DeepEqual(got, ann) {
		t.Errorf("during a rotation of the secret: got %+v, %v", got, err)
	}
	admin := issue(s, auth.Principal{Name: "ann", Role: auth.Admin}, later)
	for name, credential := range map[string]string{
		"expired":         issue(s, ann, now),
		"empty secret":    issue(service(auth.Viewer, ""), ann, later),
		"another mapping": issue(service(auth.Admin, "first"), ann, later),
		"altered":         admin[:strings.LastIndex(admin, ".")] + valid[strings.LastIndex(valid, "."):],
	} {
		if got, err := s.Verify(credential, now); err == nil {
			t.Errorf("%s: accepted as %+v", name, got)
		}
	}
}
