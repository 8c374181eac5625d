//go:build deploy && linux

package aws

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// iam stands between instances and moto, which checks no policy. It refuses what the policy of the caller's role does
// not allow, and remembers what was refused and which rights were used.
type iam struct {
	next http.Handler

	mu       sync.Mutex
	policies map[string][]statement // by role
	used     map[string]bool        // "Sid action"
	refused  map[string]bool
}

type statement struct {
	Sid, Effect      string
	Action, Resource []string
	Condition        struct {
		StringEquals struct {
			Via []string `json:"kms:ViaService"`
		}
	}
}

// need is a right that a call takes.
type need struct{ action, resource, via string }

func newIAM(next http.Handler) *iam {
	return &iam{next: next, policies: map[string][]statement{}, used: map[string]bool{}, refused: map[string]bool{}}
}

// put refuses a policy with anything that allows would not understand.
func (a *iam) put(role, document string) error {
	var policy struct {
		Version   string
		Statement []statement
	}
	d := json.NewDecoder(strings.NewReader(document))
	d.DisallowUnknownFields()
	if err := d.Decode(&policy); err != nil {
		return fmt.Errorf("policy of %s: %w", role, err)
	}
	for _, s := range policy.Statement {
		if s.Effect != "Allow" || strings.ContainsAny(strings.Join(s.Action, ""), "*?") {
			return fmt.Errorf("policy of %s: %s does not simply allow named actions", role, s.Sid)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.policies[role] = policy.Statement
	return nil
}

// allows names the statement that allows it, or none. The caller holds the lock.
func (a *iam) allows(role string, n need) string {
	for _, s := range a.policies[role] {
		via := s.Condition.StringEquals.Via
		if slices.Contains(s.Action, n.action) && (via == nil || slices.Contains(via, n.via)) && slices.ContainsFunc(s.Resource, func(pattern string) bool {
			// There is one key, whose ARN no call names.
			return n.via != "" && strings.Contains(pattern, ":kms:") ||
				regexp.MustCompile("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$").MatchString(n.resource)
		}) {
			return s.Sid
		}
	}
	return ""
}

var credential = regexp.MustCompile(`Credential=([^/]+)/\d+/([^/]+)/([^/]+)/`)

func (a *iam) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	role, needs := "nobody", []need{{action: r.Method, resource: r.URL.Path}}
	if m := credential.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		role, needs = m[1], needsOf(r, m[3], m[3]+"."+m[2]+".amazonaws.com")
	}
	allowed := true
	a.mu.Lock()
	for _, n := range needs {
		if sid := a.allows(role, n); sid != "" {
			a.used[sid+" "+n.action] = true
		} else {
			a.refused[fmt.Sprint(role, " ", n)], allowed = true, false
		}
	}
	a.mu.Unlock()
	if !allowed {
		http.Error(w, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>", http.StatusForbidden)
		return
	}
	a.next.ServeHTTP(w, r)
}

// needsOf follows the API references of S3 and Secrets Manager, with what they ask of KMS in the caller's name.
func needsOf(r *http.Request, service, via string) []need {
	decrypt, generate := need{action: "kms:Decrypt", via: via}, need{action: "kms:GenerateDataKey", via: via}
	if service != "s3" {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		var request struct{ SecretID string }
		json.Unmarshal(body, &request)
		_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
		needs := []need{{action: service + ":" + action, resource: request.SecretID}, decrypt}
		if action == "PutSecretValue" {
			needs = append(needs, generate)
		}
		return needs
	}
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	arn, query := "arn:aws:s3:::"+bucket, r.URL.Query()
	var needs []need
	switch object := arn + "/" + key; {
	case key == "" && (query.Has("list-type") || r.Method == http.MethodHead):
		needs = []need{{action: "s3:ListBucket", resource: arn}}
	case key == "" || query.Has("versionId") || query.Has("tagging") || query.Has("acl"):
		needs = []need{{action: "s3: " + r.Method + " ?" + r.URL.RawQuery, resource: arn}}
	case r.Method == http.MethodDelete && query.Has("uploadId"):
		needs = []need{{action: "s3:AbortMultipartUpload", resource: object}}
	case r.Method == http.MethodDelete:
		needs = []need{{action: "s3:DeleteObject", resource: object}}
	case r.Method == http.MethodPut || r.Method == http.MethodPost:
		needs = []need{{action: "s3:PutObject", resource: object}, generate}
	default:
		needs = []need{{action: "s3:GetObject", resource: object}, decrypt}
	}
	if strings.Contains(bucket, "-backup-") { // not under the key
		return needs[:1]
	}
	return needs
}

// takeRefused lists the calls that were refused since the last time.
func (a *iam) takeRefused() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer clear(a.refused)
	return slices.Sorted(maps.Keys(a.refused))
}

// unused lists the rights that no call has needed.
func (a *iam) unused() (unused []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, policy := range a.policies {
		for _, s := range policy {
			if strings.HasPrefix(s.Sid, "Tier") { // the environments of the drill have no tier
				continue
			}
			for _, action := range s.Action {
				// No agent of Session Manager runs here, and only an upload that fails is given up.
				if right := s.Sid + " " + action; !a.used[right] && s.Sid != "Shell" && action != "s3:AbortMultipartUpload" {
					unused = append(unused, right)
				}
			}
		}
	}
	slices.Sort(unused)
	return slices.Compact(unused)
}
