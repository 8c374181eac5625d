package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// role is a service on this machine that hands out credentials: STS, a container's or the
// machine's metadata.
type role struct {
	*httptest.Server
	asked atomic.Int32
	life  atomic.Int64 // of credentials, a time.Duration; 0: it fails
}

func newRole(t *testing.T, answer func(r *http.Request, n int32, until string) (status int, body string)) *role {
	t.Helper()
	s := &role{}
	s.life.Store(int64(time.Hour))
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		life := time.Duration(s.life.Load())
		if life == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		status, body := answer(r, s.asked.Load(), time.Now().Add(life).UTC().Format(time.RFC3339Nano))
		if strings.Contains(body, "SECRET") {
			s.asked.Add(1)
		}
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "21600")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	return s
}

func roleJSON(n int32, until string) string {
	return fmt.Sprintf(`{"Code":"Success","AccessKeyId":"KEY%d","SecretAccessKey":"SECRET","Token":"TOKEN%d","Expiration":"%s"}`, n, n, until)
}

func write600(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// usedKeys is what a request to the bucket was signed with.
func usedKeys(t *testing.T) (list func() error, used func() string) {
	t.Helper()
	s := newStrict(t, Config{AccessKey: " ", SecretKey: " "})
	bare, err := New(Config{Endpoint: s.client.EndpointURL().String(), Bucket: "telemetry", Region: "eu-west-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(bare.Close)
	list = func() error { _, err := bare.List(t.Context(), ""); return err }
	return list, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.requests) == 0 {
			return ""
		}
		r := s.requests[len(s.requests)-1]
		_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ = strings.Cut(key, "/")
		return strings.TrimSpace(key + " " + r.Header.Get("X-Amz-Security-Token"))
	}
}

// TestCredentialsAreFoundWhereAWSToolsFindThem, each place with a server of this test.
func TestCredentialsAreFoundWhereAWSToolsFindThem(t *testing.T) {
	sts := newRole(t, func(r *http.Request, n int32, until string) (int, string) {
		if r.FormValue("Action") != "AssumeRoleWithWebIdentity" || r.FormValue("WebIdentityToken") != "jwt" || r.FormValue("RoleArn") != "arn:aws:iam::1:role/sluice" {
			return http.StatusForbidden, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>AccessDenied</Code><Message>not you</Message></Error></ErrorResponse>`
		}
		return http.StatusOK, fmt.Sprintf(`<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>`+
			`<AccessKeyId>KEY%d</AccessKeyId><SecretAccessKey>SECRET</SecretAccessKey><SessionToken>TOKEN%d</SessionToken><Expiration>%s</Expiration>`+
			`</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, n, n, until)
	})
	container := newRole(t, func(r *http.Request, n int32, until string) (int, string) {
		if r.Header.Get("Authorization") != "pod" {
			return http.StatusUnauthorized, ""
		}
		return http.StatusOK, roleJSON(n, until)
	})
	machine := newRole(t, func(r *http.Request, n int32, until string) (int, string) {
		switch {
		case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
			return http.StatusOK, "v2"
		case r.Header.Get("X-Aws-Ec2-Metadata-Token") != "v2":
			return http.StatusUnauthorized, ""
		case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
			return http.StatusOK, "sluice"
		}
		return http.StatusOK, roleJSON(n, until)
	})
	profile := "[default]\naws_access_key_id = FILE\naws_secret_access_key = s\n[other]\naws_access_key_id = OTHER\naws_secret_access_key = s\naws_session_token = T\n"
	for _, c := range []struct {
		name string
		env  map[string]string
		want string
	}{
		{"environment", map[string]string{"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "SESSION"}, "ENV SESSION"},
		{"shared file", map[string]string{"AWS_SHARED_CREDENTIALS_FILE": write600(t, profile)}, "FILE"},
		{"profile", map[string]string{"AWS_SHARED_CREDENTIALS_FILE": write600(t, profile), "AWS_PROFILE": "other"}, "OTHER T"},
		{"web identity", map[string]string{"AWS_WEB_IDENTITY_TOKEN_FILE": write600(t, "jwt"), "AWS_ROLE_ARN": "arn:aws:iam::1:role/sluice", "AWS_ENDPOINT_URL_STS": sts.URL}, "KEY0 TOKEN0"},
		{"container", map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": container.URL + "/v1/credentials", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": write600(t, "pod")}, "KEY0 TOKEN0"},
		{"machine", map[string]string{"AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT": machine.URL + "/"}, "KEY0 TOKEN0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			list, used := usedKeys(t)
			for range 2 { // the second with what is known
				if err := list(); err != nil || used() != c.want {
					t.Errorf("signed with %q, want %q, %v", used(), c.want, err)
				}
			}
		})
	}
}

// TestMissingCredentialsAreExplained by the place that was set up, and none is asked for
// the rights of somebody else.
func TestMissingCredentialsAreExplained(t *testing.T) {
	sts := newRole(t, func(*http.Request, int32, string) (int, string) {
		return http.StatusForbidden, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>AccessDenied</Code><Message>Not authorized to perform sts:AssumeRoleWithWebIdentity</Message></Error></ErrorResponse>`
	})
	file := write600(t, "[default]\naws_access_key_id = FILE\naws_secret_access_key = s\n")
	for _, c := range []struct {
		name string
		env  map[string]string
		want string
	}{
		{"nothing", nil, "set its access_key"},
		{"half a key", map[string]string{"AWS_ACCESS_KEY_ID": "ENV"}, "only one of AWS_ACCESS_KEY_ID"},
		{"no such profile", map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "prod"}, "profile, prod"},
		{"refused role", map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_WEB_IDENTITY_TOKEN_FILE": file, "AWS_ROLE_ARN": "r", "AWS_ENDPOINT_URL_STS": sts.URL}, "Not authorized to perform sts"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			list, used := usedKeys(t)
			if err := list(); err == nil || !strings.Contains(err.Error(), c.want) || used() != "" {
				t.Errorf("%v, want %q; the bucket was asked with %q", err, c.want, used())
			}
		})
	}
}

// TestCredentialsAreRenewedBeforeTheyEnd, and used to their end while nobody renews them.
func TestCredentialsAreRenewedBeforeTheyEnd(t *testing.T) {
	service := newRole(t, func(_ *http.Request, n int32, until string) (int, string) { return http.StatusOK, roleJSON(n, until) })
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", service.URL)
	f := &finder{}
	get := func(want string) {
		t.Helper()
		if v, err := f.Retrieve(); err != nil || v.AccessKeyID != want {
			t.Fatalf("%q, %v, want %s", v.AccessKeyID, err, want)
		}
	}
	get("KEY0")
	if left := time.Until(f.until); f.IsExpired() || left > 48*time.Minute || left < 40*time.Minute {
		t.Errorf("renewed in %v, want 48 min of an hour", left)
	}
	service.life.Store(0)
	get("KEY0") // it ends later
	if left := time.Until(f.until); left > renewAgain || left <= 0 {
		t.Errorf("asked again in %v, want %v", left, renewAgain)
	}
	f.last.Expiration = time.Now()
	if v, err := f.Retrieve(); err == nil {
		t.Errorf("%q is used after its end", v.AccessKeyID)
	}
	service.life.Store(int64(time.Hour))
	get("KEY1")
}
