package clients

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// MessageQuery selects messages.
type MessageQuery struct {
	Filter   string
	Position []byte // nil selects the latest messages that the nodes have kept
	Limit    int    // > 0
	Retained bool   // also list retained messages
}

const (
	messagesPath   = "/api/v1/messages"
	cursorMessages = 9
	// escapedBytesMax is the longest form of a payload byte in JSON.
	escapedBytesMax = len(`\u0000`)
)

func (s *routes) messageRoutes() {
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "watch-messages", Method: http.MethodGet, Path: messagesPath, DefaultStatus: http.StatusOK,
		Summary: "Watch the messages of a topic filter, with the outcome of each",
		Description: "The first request starts the watch. Repeat it with next as the cursor, about once a second. Each node samples " +
			"above 100 messages or 256 KiB a second. A token with the action watch needs only the viewer role.",
		Parameters: append([]*huma.Param{
			httpapi.Required(httpapi.QueryParam("filter", "MQTT topic filter", httpapi.StringSchema())),
			httpapi.QueryParam("retained", "also list retained messages", &huma.Schema{Type: huma.TypeBoolean}),
		}, httpapi.PageParams(v1.MessagesLimitMax)...),
	}, s.watchMessages)
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "publish-message", Method: http.MethodPost, Path: messagesPath, DefaultStatus: http.StatusOK,
		Summary:      "Publish one message on an MQTT topic, and get its outcome",
		Description:  "MQTT policies do not apply. After status 503 the message may have been delivered. A token with the action publish needs only the operator role.",
		MaxBodyBytes: int64(escapedBytesMax*s.Config.MessageBytesMax + httpapi.ControlBodyBytesMax),
	}, s.publishMessage)
}

func (s *routes) watchMessages(ctx context.Context, p *httpapi.Params) (v1.MessageList, error) {
	q := MessageQuery{Filter: p.Query.Get("filter"), Limit: p.Limit(v1.MessagesLimitMax)}
	if q.Filter == "" {
		p.Problemf("filter is required: use filter=%%23 for all topics")
	}
	if retained := p.Boolean("retained"); retained != nil {
		q.Retained = *retained
	}
	if cursor := p.Query.Get("cursor"); cursor != "" {
		var err error
		if q.Position, err = httpapi.DecodeCursor(cursorMessages, q.Filter, cursor); err != nil {
			p.Problemf("%v", err)
		}
	}
	if err := p.Err(); err != nil {
		return v1.MessageList{}, err
	}
	if q.Retained { // every shard sends a page of payloads
		release, err := s.AcquireRead(ctx)
		if err != nil {
			return v1.MessageList{}, err
		}
		defer release()
	}
	list, position, err := s.service.WatchMessages(ctx, q)
	list.Messages = httpapi.NotNil(list.Messages)
	list.Next = httpapi.EncodeCursor(cursorMessages, q.Filter, position)
	return list, err
}

func (s *routes) publishMessage(ctx context.Context, r *v1.PublishRequest) (v1.Message, error) {
	payload, err := r.Decoded()
	switch {
	case err != nil:
		return v1.Message{}, httpapi.Invalidf("%v", err)
	case r.Topic == "" || strings.ContainsAny(r.Topic, "+#"):
		return v1.Message{}, httpapi.Invalidf("invalid topic %.200q: name one topic, without + or #", r.Topic)
	case strings.HasPrefix(r.Topic, "$"): // they would bypass the permissions for shadows and jobs
		return v1.Message{}, httpapi.Invalidf("invalid topic %.200q: topics that begin with $ are reserved", r.Topic)
	case len(payload) > s.Config.MessageBytesMax:
		return v1.Message{}, httpapi.Problemf(http.StatusRequestEntityTooLarge, "the payload has %d bytes, and the limit is %d", len(payload), s.Config.MessageBytesMax)
	}
	if err := httpapi.Recheck(ctx); err != nil {
		return v1.Message{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, httpapi.DeviceTimeout)
	defer cancel()
	m := &TopicMessage{Topic: r.Topic, Payload: payload, QoS: byte(r.QoS), Retain: r.Retain, User: httpapi.UserOf(ctx)}
	published, err := s.service.PublishFor(ctx, m)
	if err != nil {
		return v1.Message{}, publishProblem(err)
	}
	return published, nil
}

func publishProblem(err error) error {
	var refused *httpapi.TopicError
	if errors.As(err, &refused) {
		return httpapi.Problemf(refused.Status, "the message was refused: %s", refused.Reason)
	}
	return httpapi.Problemf(http.StatusServiceUnavailable, "the message may or may not have been delivered: check its effect and sluice status before you publish it again")
}

// publishDetails identifies a payload in the audit log without its content, which may be a secret.
func publishDetails(r *v1.PublishRequest) map[string]string {
	payload, _ := r.Decoded() // an invalid request is recorded as refused
	return map[string]string{
		"topic": r.Topic, "qos": strconv.Itoa(r.QoS), "retain": strconv.FormatBool(r.Retain),
		"bytes": strconv.Itoa(len(payload)), "sha256": fmt.Sprintf("%x", sha256.Sum256(payload)),
	}
}
