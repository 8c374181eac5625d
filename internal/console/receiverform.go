package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
)

// receiverForm never holds a secret.
type receiverForm struct {
	v1.Receiver
	Saved   bool // the receiver exists
	Problem string
}

// Types lists the types of a new receiver.
func (receiverForm) Types() []string {
	return notify.Types()
}

// List is the inverse of commaList.
func (receiverForm) List(items []string) string { return strings.Join(items, ", ") }

type severityChoice struct {
	Value float64
	Text  string
}

// Severities lists the grades, and any other minimum that the receiver has.
func (f receiverForm) Severities() []severityChoice {
	choices := []severityChoice{{0, "any"}, {25, "notice (25)"}, {50, "warning (50)"}, {75, "critical (75)"}}
	own := f.Match.SeverityMin
	if !slices.ContainsFunc(choices, func(c severityChoice) bool { return c.Value == own }) {
		choices = append(choices, severityChoice{own, number(own)})
	}
	return choices
}

// checkAll refuses the word "all" where it is meant as a wildcard, because it would match nothing.
func checkAll(v *visit, match *v1.AlertMatcher) error {
	isAll := func(name string) bool { return strings.EqualFold(name, "all") }
	if i := slices.IndexFunc(match.Rules, isAll); i >= 0 {
		if rule, err := ruleNamed(v, match.Rules[i]); rule == nil {
			return cmp.Or(err, failure(http.StatusBadRequest, "nothing was saved: no rule is named %q; leave the field empty for all rules", match.Rules[i]))
		}
	}
	if i := slices.IndexFunc(match.Groups, isAll); i >= 0 {
		list, err := v.api.Groups(v.ctx())
		if !slices.ContainsFunc(list.Groups, func(g v1.Group) bool { return g.Name == match.Groups[i] }) {
			return cmp.Or(err, failure(http.StatusBadRequest, "nothing was saved: no group is named %q; leave the field empty for all devices", match.Groups[i]))
		}
	}
	return nil
}

// receiverFormOf starts from the saved receiver of that name, so that the settings without a field are kept.
func receiverFormOf(v *visit, name string) (f receiverForm, _ error) {
	all, err := v.api.Receivers(v.ctx())
	if i := slices.IndexFunc(all, func(r v1.Receiver) bool { return r.Name == name }); i >= 0 {
		return receiverForm{Receiver: all[i], Saved: true}, nil
	}
	f.Name = name
	f.Type = cmp.Or(v.r.FormValue("type"), v1.ReceiverMail)
	return f, err
}

func showReceiverForm(v *visit) (answer, error) {
	f, err := receiverFormOf(v, v.r.URL.Query().Get("name"))
	return view{template: "receiver", data: f}, err
}

func (f *receiverForm) read(v *visit) v1.ReceiverRequest {
	field := func(name string) string { return strings.TrimSpace(v.r.PostFormValue(name)) }
	for name, to := range map[string]*string{
		"server": &f.Server, "tls": &f.TLS, "username": &f.Username, "from": &f.From,
		"repeat": &f.Repeat, "console_url": &f.ConsoleURL, "time_zone": &f.TimeZone,
	} {
		*to = field(name)
	}
	for name, to := range map[string]*[]string{"to": &f.To, "groups": &f.Match.Groups, "rules": &f.Match.Rules, "kinds": &f.Match.Kinds} {
		*to = commaList(field(name))
	}
	if minimum, err := strconv.ParseFloat(field("severity_min"), 64); err == nil { // a form without the field keeps it
		f.Match.SeverityMin = minimum
	}
	secrets := v1.ReceiverSecrets{URL: field("url"), Password: v.r.PostFormValue("password")}
	return v1.ReceiverRequest{ReceiverSettings: f.ReceiverSettings, ReceiverSecrets: secrets}
}

func (f receiverForm) again(status int, problem string) (answer, error) {
	f.Problem = problem
	return view{template: "receiver", status: status, data: f}, nil
}

func saveReceiver(v *visit) (answer, error) {
	name, act := strings.TrimSpace(v.r.PostFormValue("name")), v.r.PostFormValue("do")
	if act == "delete" {
		return seeOther{to: "/notifications", notice: "Receiver " + name + " was deleted."}, v.api.RemoveReceiver(v.ctx(), name)
	}
	f, err := receiverFormOf(v, name)
	if err != nil {
		return nil, err
	}
	req := f.read(v)
	if name == "" || f.Saved && !v.r.PostForm.Has("saved") {
		f.Saved = false
		f.Type = v.r.PostFormValue("type")
		return f.again(http.StatusBadRequest, "nothing was saved: choose a name that no other receiver has")
	}
	if err := checkAll(v, &req.Match); err != nil {
		return f.again(problemOf(err).Status, detail(err))
	}
	saved, err := v.api.PutReceiver(v.ctx(), name, req)
	if err != nil {
		return f.again(problemOf(err).Status, detail(err))
	}
	if act != "test" {
		return seeOther{to: "/notifications", notice: "Receiver " + name + " was saved."}, nil
	}
	result, err := v.api.TestReceiver(v.ctx(), name)
	if !result.Delivered {
		f = receiverForm{Receiver: saved, Saved: true}
		return f.again(http.StatusUnprocessableEntity, "the receiver was saved, but its test failed: "+cmp.Or(detail(err), result.Response))
	}
	return seeOther{to: "/notifications", notice: "Receiver " + name + " was saved, and accepted the test: " + result.Response}, nil
}
