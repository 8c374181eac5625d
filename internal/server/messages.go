package server

import (
	"cmp"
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
)

// Messages lets people watch and publish on MQTT topics.
type Messages interface {
	// WatchMessages starts or prolongs the watch of a filter on all nodes. A node that does not respond causes a warning.
	// The position is for the next query, and the list has no cursor. ErrInvalid is for a wrong filter or position.
	WatchMessages(ctx context.Context, q MessageQuery) (list v1.MessageList, position []byte, err error)
	// PublishFor publishes in the name of a user, and returns when the message is durable or has reached its subscribers.
	// A *TopicError means that nobody has got it. After other errors the outcome is unknown.
	PublishFor(ctx context.Context, m *TopicMessage) (v1.Message, error)
}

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

func (s *Server) messageRoutes() {
	if s.backend.Messages == nil {
		return
	}
	register(s, rbac.Admin, huma.Operation{
		OperationID: "watch-messages", Method: http.MethodGet, Path: messagesPath, DefaultStatus: http.StatusOK,
		Summary: "Watch the messages of a topic filter, with the outcome of each",
		Description: "The first request starts the watch. Repeat it with next as the cursor, about once a second. Each node samples " +
			"above 100 messages or 256 KiB a second. A token with the action watch needs only the viewer role.",
		Parameters: append([]*huma.Param{
			required(queryParam("filter", "MQTT topic filter", stringSchema())),
			queryParam("retained", "also list retained messages", &huma.Schema{Type: huma.TypeBoolean}),
		}, pageParams(v1.MessagesLimitMax)...),
	}, s.watchMessages)
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "publish-message", Method: http.MethodPost, Path: messagesPath, DefaultStatus: http.StatusOK,
		Summary:      "Publish one message on an MQTT topic, and get its outcome",
		Description:  "MQTT policies do not apply. After status 503 the message may have been delivered. A token with the action publish needs only the operator role.",
		MaxBodyBytes: int64(escapedBytesMax*s.cfg.MessageBytesMax + controlBodyBytesMax),
	}, s.publishMessage)
}

func (s *Server) watchMessages(ctx context.Context, p *params) (v1.MessageList, error) {
	q := MessageQuery{Filter: p.query.Get("filter"), Limit: p.limit(v1.MessagesLimitMax)}
	if q.Filter == "" {
		p.problem("filter is required: use filter=%%23 for all topics")
	}
	if retained := p.boolean("retained"); retained != nil {
		q.Retained = *retained
	}
	if cursor := p.query.Get("cursor"); cursor != "" {
		var err error
		if q.Position, err = openCursor(cursorMessages, q.Filter, cursor); err != nil {
			p.problem("%v", err)
		}
	}
	if err := p.err(); err != nil {
		return v1.MessageList{}, err
	}
	if q.Retained { // every shard sends a page of payloads
		release, err := s.acquireRead(ctx)
		if err != nil {
			return v1.MessageList{}, err
		}
		defer release()
	}
	list, position, err := s.backend.Messages.WatchMessages(ctx, q)
	list.Messages = notNil(list.Messages)
	list.Next = sealCursor(cursorMessages, q.Filter, position)
	return list, err
}

func (s *Server) publishMessage(ctx context.Context, r *v1.PublishRequest) (v1.Message, error) {
	payload, err := r.Decoded()
	switch {
	case err != nil:
		return v1.Message{}, invalid("%v", err)
	case r.Topic == "" || strings.ContainsAny(r.Topic, "+#"):
		return v1.Message{}, invalid("invalid topic %.200q: name one topic, without + or #", r.Topic)
	case strings.HasPrefix(r.Topic, "$"): // they would bypass the permissions for shadows and jobs
		return v1.Message{}, invalid("invalid topic %.200q: topics that begin with $ are reserved", r.Topic)
	case len(payload) > s.cfg.MessageBytesMax:
		return v1.Message{}, newProblem(http.StatusRequestEntityTooLarge, "the payload has %d bytes, and the limit is %d", len(payload), s.cfg.MessageBytesMax)
	}
	if err := Recheck(ctx); err != nil {
		return v1.Message{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, topicWait)
	defer cancel()
	m := &TopicMessage{Topic: r.Topic, Payload: payload, QoS: byte(r.QoS), Retain: r.Retain, User: cmp.Or(infoOf(ctx).user, "anonymous")}
	published, err := s.backend.Messages.PublishFor(ctx, m)
	if err != nil {
		return v1.Message{}, publishProblem(err)
	}
	return published, nil
}

func publishProblem(err error) error {
	var refused *TopicError
	if errors.As(err, &refused) {
		return newProblem(refused.Status, "the message was refused: %s", refused.Reason)
	}
	return newProblem(http.StatusServiceUnavailable, "the message may or may not have been delivered: check its effect and sluice status before you publish it again")
}

// publishDetails identifies a payload in the audit log without its content, which may be a secret.
func publishDetails(r *v1.PublishRequest) map[string]string {
	payload, _ := r.Decoded() // an invalid request is recorded as refused
	return map[string]string{
		"topic": r.Topic, "qos": strconv.Itoa(r.QoS), "retain": strconv.FormatBool(r.Retain),
		"bytes": strconv.Itoa(len(payload)), "sha256": fmt.Sprintf("%x", sha256.Sum256(payload)),
	}
}
