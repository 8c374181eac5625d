package bucket

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestProfilesAssumeTheirRoles with an STS that answers with the key ROLE-by-SIGNER, so the key in use shows the whole chain.
func TestProfilesAssumeTheirRoles(t *testing.T) {
	sts := newRole(t, func(r *http.Request, _ int32, until string) (int, string) {
		_, signer, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		signer, _, _ = strings.Cut(signer, "/")
		role, action := r.FormValue("RoleArn"), r.FormValue("Action")
		if role == "denied" || r.FormValue("RoleSessionName") == "" || role == "external" && (r.FormValue("ExternalId") != "e" || r.FormValue("DurationSeconds") != "900") ||
			strings.Contains(signer, "-by-") && r.Header.Get("X-Amz-Security-Token") != "T" {
			return http.StatusForbidden, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>AccessDenied</Code><Message>not allowed</Message></Error></ErrorResponse>`
		}
		return http.StatusOK, fmt.Sprintf(`<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials><AccessKeyId>%s-by-%s</AccessKeyId>`+
			`<SecretAccessKey>SECRET</SecretAccessKey><SessionToken>T</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
			action, role, signer+strings.TrimSpace(r.FormValue("WebIdentityToken")), until)
	})
	machine := newRole(t, func(r *http.Request, _ int32, until string) (int, string) {
		if r.Method == http.MethodPut || strings.HasSuffix(r.URL.Path, "/security-credentials/") {
			return http.StatusOK, "name"
		}
		return http.StatusOK, roleJSON(0, until)
	})
	config := write600(t, strings.ReplaceAll(`[default];role_arn = main;source_profile = base;s3 =;  max_concurrent_requests = 4
[profile chained];role_arn = second;source_profile = default
[profile external];role_arn = external;source_profile = base;external_id = e;duration_seconds = 900
[profile self];role_arn = own;source_profile = self
[profile instance];role_arn = other;credential_source = Ec2InstanceMetadata
[profile variables];role_arn = other;credential_source = Environment
[profile web];role_arn = pod;web_identity_token_file = `+write600(t, "jwt\n")+`
[profile denied];role_arn = denied;source_profile = base
[profile loop];role_arn = r;source_profile = loop
[profile container];role_arn = r;credential_source = EcsContainer
[profile alone];role_arn = r
[profile mfa];role_arn = r;source_profile = base;mfa_serial = m
`, ";", "\n"))
	keys := write600(t, "[base]\naws_access_key_id = BASE\naws_secret_access_key = s\n[self]\naws_access_key_id = SELF\naws_secret_access_key = s\n")
	for profile, c := range map[string]struct{ key, err string }{
		"":          {key: "main-by-BASE T"},
		"chained":   {key: "second-by-main-by-BASE T"},
		"external":  {key: "external-by-BASE T"},
		"self":      {key: "own-by-SELF T"},
		"instance":  {key: "other-by-KEY0 T"},
		"variables": {key: "other-by-ENV T"},
		"web":       {key: "pod-by-jwt T"},
		"denied":    {err: "not allowed"},
		"loop":      {err: "profile loop"},
		"container": {err: "AWS_CONTAINER_CREDENTIALS_FULL_URI"},
		"alone":     {key: "r-by-KEY0 T"},
		"mfa":       {err: "MFA"},
	} {
		t.Run(profile, func(t *testing.T) {
			for name, value := range map[string]string{
				"AWS_PROFILE": profile, "AWS_CONFIG_FILE": config, "AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_ENDPOINT_URL_STS": sts.URL,
				"AWS_EC2_METADATA_SERVICE_ENDPOINT": machine.URL, "AWS_EC2_METADATA_DISABLED": "false",
			} {
				t.Setenv(name, value)
			}
			if profile == "variables" {
				t.Setenv("AWS_ACCESS_KEY_ID", "ENV")
				t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
			}
			list, used := usedKeys(t)
			if err := list(); used() != c.key || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("signed with %q, error %v; want %+v", used(), err, c)
			}
		})
	}
}
