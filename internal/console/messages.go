package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// messagesShown keeps the page small, because it is requested every two seconds.
const messagesShown = 50

// The roles are the least with which a token can be granted the actions. The API decides.
func messagePages() []page {
	return []page{
		{pattern: "GET /messages", role: rbac.Viewer, title: "Messages", handle: showMessages},
		{pattern: "POST /messages", role: rbac.Operator, title: "Messages", handle: publishMessage},
	}
}

type messagesPage struct {
	v1.MessageList
	Filter  string
	Problem string // of the watch

	Form           v1.PublishRequest
	Published      *v1.Message
	PublishProblem string
}

// Shown is the limit on live messages.
func (*messagesPage) Shown() int { return messagesShown }

// MayWatch reports whether the visitor may see raw messages.
func (v *visit) MayWatch() bool { return v.granted(rbac.PermitWatch) }

// MayPublish reports whether the visitor may publish on any topic.
func (v *visit) MayPublish() bool { return v.granted(rbac.PermitPublish) }

func (v *visit) granted(p rbac.Permission) bool {
	return v.who.Scope.Grants(p) || v.who.Scope == nil && v.May(rbac.Admin)
}

func showMessages(v *visit) (answer, error) {
	data := &messagesPage{Form: v1.PublishRequest{Topic: v.r.URL.Query().Get("topic"), QoS: 1}}
	return data.watch(v, http.StatusOK)
}

func (p *messagesPage) watch(v *visit, status int) (answer, error) {
	p.Filter = cmp.Or(v.r.URL.Query().Get("filter"), "#")
	if !v.MayWatch() {
		return view{template: "messages", data: p, status: status}, nil
	}
	var err error
	p.MessageList, err = v.api.Messages(v.ctx(), client.MessagesQuery{Filter: p.Filter, Limit: messagesShown, Retained: !v.refresh})
	switch {
	case err == nil:
	case v.r.Method == http.MethodPost: // the outcome of the publish must not get lost
	case mistyped(err):
		status = http.StatusBadRequest
	default:
		return nil, err
	}
	p.Problem = detail(err)
	slices.Reverse(p.Messages)
	return view{template: "messages", data: p, status: status}, nil
}

// publishMessage answers without a redirect, so that the form keeps its payload for the next try.
func publishMessage(v *visit) (answer, error) {
	form := v.r.PostForm
	data := &messagesPage{Form: v1.PublishRequest{
		Topic: form.Get("topic"), Payload: strings.ReplaceAll(form.Get("payload"), "\r\n", "\n"), Retain: form.Has("retain"),
	}}
	if form.Get("qos") != "0" {
		data.Form.QoS = 1
	}
	published, err := v.api.PublishMessage(v.ctx(), &data.Form)
	if err != nil {
		data.PublishProblem = detail(err)
		return data.watch(v, problemOf(err).Status)
	}
	data.Published = &published
	return data.watch(v, http.StatusOK)
}
