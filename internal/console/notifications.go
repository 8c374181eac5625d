package console

import (
	"net/http"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func notificationPages() []page {
	const title = "Notifications"
	return []page{
		{pattern: "GET /notifications", role: rbac.Viewer, title: title, handle: showNotifications},
		{pattern: "GET /notifications/receivers", role: rbac.Admin, title: "Receiver", handle: showReceiverForm},
		{pattern: "POST /notifications/receivers", role: rbac.Admin, title: "Receiver", handle: saveReceiver},
		{pattern: "POST /notifications/receivers/{name}/test", role: rbac.Operator, title: title, handle: testReceiver},
		{pattern: "POST /notifications/silences", role: rbac.Operator, title: title, handle: addSilence},
		{pattern: "POST /notifications/silences/{id}/end", role: rbac.Operator, title: title, handle: endSilence},
	}
}

type notifications struct {
	Receivers []v1.Receiver
	Silences  []v1.Silence
	Problem   string            // of the form that was posted
	Form      map[string]string // the new silence as it was typed
}

func showNotifications(v *visit) (answer, error) { return notificationsView(v, 0, "") }

func notificationsView(v *visit, status int, problem string) (_ answer, err error) {
	data := notifications{Problem: problem, Form: map[string]string{"for": "2h"}}
	for name := range v.r.PostForm {
		data.Form[name] = v.r.PostForm.Get(name)
	}
	if !v.Limited() {
		if data.Receivers, err = v.api.Receivers(v.ctx()); err != nil {
			return nil, err
		}
	}
	data.Silences, err = v.api.Silences(v.ctx())
	return view{template: "notifications", status: status, data: data}, err
}

func testReceiver(v *visit) (answer, error) {
	name := v.r.PathValue("name")
	result, err := v.api.TestReceiver(v.ctx(), name)
	if err != nil {
		return nil, err
	}
	if !result.Delivered {
		return notificationsView(v, http.StatusUnprocessableEntity, "The test of "+name+" failed: "+result.Response)
	}
	return seeOther{to: "/notifications", notice: "Receiver " + name + " accepted the test: " + result.Response}, nil
}

func addSilence(v *visit) (answer, error) {
	field := func(name string) string { return strings.TrimSpace(v.r.PostFormValue(name)) }
	patterns := func(name string) []string { return commaList(field(name)) }
	match := v1.AlertMatcher{
		Devices: patterns("device"), Groups: patterns("group"), Sensors: patterns("sensor"),
		Rules: patterns("rule"), Causes: patterns("cause"), Kinds: patterns("kind"),
	}
	if text := field("attribute"); text != "" {
		key, values, _ := strings.Cut(text, "=")
		if len(commaList(values)) == 0 {
			return notificationsView(v, http.StatusBadRequest, "write the attribute as NAME=VALUE, such as site=Oslo")
		}
		match.Attributes = map[string][]string{strings.TrimSpace(key): commaList(values)}
	}
	s, err := v.api.CreateSilence(v.ctx(), v1.SilenceRequest{Match: match, Duration: field("for"), Comment: field("comment")})
	if mistyped(err) {
		return notificationsView(v, http.StatusBadRequest, detail(err))
	}
	return seeOther{to: "/notifications", notice: "Silenced " + s.Match.String() + " for " + field("for") + "."}, err
}

func endSilence(v *visit) (answer, error) {
	return seeOther{to: "/notifications", notice: "The silence has ended."}, v.api.RemoveSilence(v.ctx(), v.r.PathValue("id"))
}
