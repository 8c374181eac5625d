package notify

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/alerts/hook"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/internal/testing/smtptest"
)

// awkward has characters that mean something in mail, Slack, JSON, forms and templates.
const awkward = "a\r\nBcc: x@example.com\r\n.\r\n=?utf-8?q?b?= <!channel> *c* \",\"d\":\"\\ &e=f {{.Receiver}} é"

func itemWith(sensor string) []alertlog.Item {
	item := testItem(time.Now())
	item.Sensor, item.FirstSensor = sensor, sensor
	return []alertlog.Item{item}
}

func requestOf(t *testing.T, format string, args ...any) (req alertapi.ReceiverRequest) {
	t.Helper()
	if err := json.Unmarshal(fmt.Appendf(nil, format, args...), &req); err != nil {
		t.Fatal(err)
	}
	return req
}

func receiverOf(t *testing.T, format string, args ...any) *receiver {
	t.Helper()
	r, err := newReceiver("ops", requestOf(t, format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMailSessions(t *testing.T) {
	t.Parallel()
	const login = `"username":"sluice","password":"right password",`
	for _, c := range []struct {
		server smtptest.Options
		fields string
		mails  int
		want   string
	}{
		{smtptest.Options{TLS: "starttls", Password: "right password"}, login, 1, "250 2.0.0 OK"},
		{smtptest.Options{TLS: "starttls", Password: "right password", Login: true}, login, 1, "250 "},
		{smtptest.Options{TLS: "tls", Password: "right password"}, login + `"tls":"tls",`, 1, "250 "},
		{smtptest.Options{TLS: "none"}, `"tls":"none",`, 1, "250 "},
		{smtptest.Options{TLS: "none"}, login, 0, "does not offer STARTTLS"},
		{smtptest.Options{TLS: "starttls"}, `"ca":"",`, 0, "unknown authority"},
		{smtptest.Options{TLS: "starttls", Password: "another"}, login, 0, "authenticate: 535"},
		{smtptest.Options{TLS: "starttls", Password: "another"}, "", 0, "authenticate first"},
		{smtptest.Options{TLS: "starttls"}, `"to":["unknown@example.com"],`, 0, "550 5.1.1 no such user"},
		{smtptest.Options{TLS: "starttls"}, `"to":["unknown@example.com","ops@example.com"],`, 1, "unknown@example.com: 550"},
	} {
		server := smtptest.Start(t, c.server)
		r := receiverOf(t, `{"server":%q,"ca":%q,"from":"Sluice <s@example.com>","to":["ops@example.com"],%s"type":"mail"}`, server.Addr, server.CA, c.fields)
		out := r.send(t.Context(), itemWith("t"), time.Now())
		if len(server.Mails()) != c.mails || out.delivered != (c.mails > 0) || !strings.Contains(out.response, c.want) || out.partial != (len(r.To) == 2) {
			t.Errorf("%+v with %s: %d mails, %+v; want %d and %q", c.server, c.fields, len(server.Mails()), out, c.mails, c.want)
		}
	}
}

func TestDeviceTextStaysTextInMail(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Options{})
	r := receiverOf(t, `{"type":"mail","tls":"none","server":%q,"from":"s@example.com","to":["ops@example.com"]}`, server.Addr)
	for i, text := range []string{awkward, "=?utf-8?q?b?=", strings.Repeat("温", 30)} {
		if out := r.send(t.Context(), itemWith(text), time.Now()); !out.delivered {
			t.Fatal(out)
		}
		m := server.Mails()[i]
		if want := oneLine(text); m.Header.Get("Bcc") != "" || len(m.To) != 1 || !strings.HasSuffix(m.Subject, want) || !strings.Contains(m.Body, want) {
			t.Errorf("%q arrived as %+v", text, m)
		}
	}
}

func TestAStormFitsIntoOneSlackMessageOfPlainText(t *testing.T) {
	t.Parallel()
	var items []alertlog.Item
	for range 1000 {
		items = append(items, itemWith(awkward+strings.Repeat("&", 400))...)
	}
	body := slackBody(newMessage("ops", items))
	blocks := body["blocks"].([]any)
	all := body["text"].(string)
	for _, block := range blocks {
		text := block.(map[string]any)["text"].(map[string]any)
		if n := len(text["text"].(string)); text["type"] != "plain_text" || n == 0 || n > slackSectionMax {
			t.Errorf("invalid block %v", block)
		}
		all += text["text"].(string)
	}
	if len(blocks) > 50 || strings.ContainsAny(all, "<>") || !strings.Contains(all, "[FIRING:1000]") || !strings.Contains(all, "950 more") {
		t.Errorf("%d blocks: %.1000s", len(blocks), all)
	}
}

func TestTemplatesEscapeEveryAction(t *testing.T) {
	t.Parallel()
	asJSON, err := parseTemplate(`{{define "s"}}{{.Sensor}}{{end}}{{range .Alerts}}{{$s := .Sensor}}`+
		`["{{.Sensor}}", {{json .Sensor}}, "{{printf "%s" $s}}", "{{template "s" .}}", "{{if .Closed}}{{$s}}{{else}}{{with $s}}{{.}}{{end}}{{end}}", {{.Value}}]{{end}}`, contentJSON, 1)
	if err != nil {
		t.Fatal(err)
	}
	asForm, err := parseTemplate(`{{range .Alerts}}s={{.Sensor}}{{end}}`, contentForm, 1)
	if err != nil {
		t.Fatal(err)
	}
	random, letters := rand.New(rand.NewPCG(3, 4)), []rune(awkward+"\x00\u2028")
	for range 300 {
		random.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })
		text := string(letters[:random.IntN(len(letters))])
		m := newMessage("ops", itemWith(text))
		body, err := asJSON.render(t.Context(), m)
		if want, _ := json.Marshal([]any{text, text, text, text, text, nil}); err != nil || compact(body) != string(want) {
			t.Fatalf("%q became %s, %v", text, body, err)
		}
		body, _ = asForm.render(t.Context(), m)
		if form, err := url.ParseQuery(string(body)); err != nil || len(form) != 1 || form.Get("s") != text {
			t.Fatalf("%q became %s, %v", text, body, err)
		}
	}
}

func compact(body []byte) string {
	b, _ := json.Marshal(json.RawMessage(body))
	return string(b)
}

func TestWebhookIsSignedAndItsResponseRedacted(t *testing.T) {
	t.Parallel()
	const key = "a key of sixteen bytes"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Header.Get("X-Sluice-Signature") != hook.Signature(key, r.Header.Get("X-Sluice-Timestamp"), body) {
			t.Error("wrong signature")
		}
		w.Header().Set("Retry-After", "7")
		http.Error(w, fmt.Sprintf("cannot\x1b POST %s with %s and %s", r.URL, r.Header.Get("X-Key"), body), http.StatusTooManyRequests)
	}))
	r := receiverOf(t, `{"type":"webhook","url":%q,"secret":%q,"headers":{"x-key":"Bearer SECRET1"},"template":%q}`, server.URL+"/hook/SECRET2?k=SECRET3", key, `{"key":"SECRET4-0123456789"}`)
	out := r.send(t.Context(), itemWith("t"), time.Now())
	if out.delivered || out.retryAfter != 7*time.Second || !strings.HasPrefix(out.response, "429 Too Many Requests: cannot  POST") || strings.Contains(out.response, "SECRET") {
		t.Errorf("got %+v", out)
	}
	server.Close()
	if out := r.send(t.Context(), itemWith("t"), time.Now()); out.delivered || !strings.HasPrefix(out.response, "post to 127.0.0.1") || strings.Contains(out.response, "SECRET") {
		t.Errorf("got %+v", out)
	}
}

func TestAlertmanagerResolvesTheOldGradeOfAnAlert(t *testing.T) {
	t.Parallel()
	r, items := receiverOf(t, `{"type":"alertmanager","url":"http://127.0.0.1/prefix/"}`), itemWith("t")
	items[0].Notified, items[0].Last.Severity, items[0].Severity = true, 50, 80
	now := time.Now()
	got := r.alertmanagerBody(items, now)
	if len(got) != 2 || got[0].Labels["severity"] != "warning" || got[0].EndsAt.After(now) || got[1].Labels["severity"] != "critical" || !got[1].EndsAt.Equal(now.Add(4*time.Minute)) {
		t.Errorf("got %+v", got)
	}
	if u := alertmanagerURL(r.url); u.Path != "/prefix/api/v2/alerts" || alertmanagerURL(u).Path != u.Path {
		t.Errorf("the URL is %v", u)
	}
}

func TestInvalidReceiversNameTheCause(t *testing.T) {
	t.Parallel()
	const mail, hook = `"type":"mail","server":"127.0.0.1:25","from":"a@b","to":["c@d"]`, `"type":"webhook","url":"http://127.0.0.1/SECRET"`
	for fields, want := range map[string]string{
		`"type":"pager"`:                                          "invalid type",
		`"type":"slack","url":"http://SECRET%"`:                   "url is missing or invalid",
		mail + `,"url":"http://127.0.0.1/SECRET"`:                 "does not use url",
		mail + `,"server":"user:SECRET@h:25"`:                     "HOST:PORT",
		mail + `,"to":["c@d\r\nBcc: e@f"]`:                        "invalid to address",
		mail + `,"tls":"none","username":"u","password":"SECRET"`: "requires encryption",
		hook + `,"headers":{"k":"SECRET\n"}`:                      "control character",
		hook + `,"secret":"SECRET"`:                               "too short",
		hook + `,"repeat":"0s"`:                                   "invalid repeat",
		hook + `,"match":{"groups":[""]}`:                         "invalid pattern",
		hook + `,"match":{"severity_min":101}`:                    "0 to 100",
		hook + `,"template":"\n{{.Titel}}"`:                       "body:2:2",
		hook + `,"template":"{{if}}"`:                             "body:1",
		hook + `,"template":"{\n\"a\": {{.Title}}}"`:              "invalid JSON at line 2, column 7",
		hook + `,"template":"[{{range .Alerts}}{}{{end}}]"`:       "1 firing and 1 resolved alerts is invalid JSON",
		hook + `,"template":"x","content_type":"text/html"`:       "invalid content_type",
	} {
		if _, err := newReceiver("ops", requestOf(t, "{%s}", fields)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}

func TestSecretsAreKeptOnlyForTheSameServer(t *testing.T) {
	t.Parallel()
	const base = `{"type":"mail","server":"127.0.0.1:587","from":"a@b","to":["c@d"],"username":"u",%s}`
	keys := secretbox.Keyring{"cluster"}
	text, err := receiverOf(t, base, `"password":"SECRET"`).seal(keys)
	if err != nil || strings.Contains(text, "SECRET") {
		t.Fatalf("stored %s, %v", text, err)
	}
	old, err := openReceiver(keys, "ops", text)
	if err != nil {
		t.Fatal(err)
	}
	for change, want := range map[string]string{`"to":["e@f"]`: "SECRET", `"server":"127.0.0.1:588"`: "", `"tls":"none"`: "", `"password":"new"`: "new"} {
		req := requestOf(t, base, change)
		if inherit(&req, old); req.Password != want {
			t.Errorf("after %s the password is %q, want %q", change, req.Password, want)
		}
	}
}
