package awsiot

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
)

// Handler does what a device asks, and sends the answer. It may take its time until ctx ends. The device's publish is
// acknowledged when it returns; after an error, which means that the outcome is not known, it is not, and the device
// sends it again. What the device has done wrong is said with Reject, and is no error.
type Handler func(ctx context.Context, r *Request) error

// Service implements broker.Reserved.
type Service struct {
	requests []route
	events   []pattern
	quiet    []pattern // nothing comes there, or only answers
	hooks    []hook
	unserved unserved

	finishers []finisher
}

type route struct {
	pattern
	handle Handler
}

// New returns a service that takes telemetry by way of rules and reports of Device Defender, and knows the topics of [Presence].
func New() *Service {
	s := &Service{}
	for _, topic := range eventTopics {
		s.Announce(topic + "{client}")
	}
	s.quiet = append(s.quiet, parse("$aws/things/{thing}/tunnels/notify")) // agents that may not subscribe do nothing else either
	serveDefender(s)
	return s
}

// Handle registers who serves the requests on the topics of a pattern.
func (s *Service) Handle(topics string, h Handler) {
	s.requests = append(s.requests, route{parse(topics), h})
}

// Announce makes topics known on which messages come that are no answers.
func (s *Service) Announce(topics string) { s.events = append(s.events, parse(topics)) }

// Answers makes topics known on which a handler answers with Send, because they are not those of Accept and Reject.
func (s *Service) Answers(topics string) { s.quiet = append(s.quiet, parse(topics)) }

// Request is what a device asks.
type Request struct {
	*broker.Request
	pattern pattern
}

// Value is a level of the topic, by its name in the pattern.
func (r *Request) Value(name string) string { return r.pattern.value(r.Topic, name) }

// Accept answers with the JSON of a value, or with a text or bytes as they are.
func (r *Request) Accept(answer any) error { return r.answer("/accepted", answer) }

// Reject says that the request is refused, and why, in the form that its feature has for that.
func (r *Request) Reject(answer any) error { return r.answer("/rejected", answer) }

func (r *Request) answer(what string, answer any) error {
	var payload []byte
	switch v := answer.(type) {
	case []byte:
		payload = v
	case string:
		payload = []byte(v)
	default:
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false) // certificates and URLs stay as people know them
		if err := enc.Encode(v); err != nil {
			return fmt.Errorf("respond on %s: %w", r.Topic, err)
		}
		payload = bytes.TrimSuffix(b.Bytes(), []byte("\n"))
	}
	r.Send(r.Topic+what, payload)
	return nil
}

// Topic implements broker.Reserved.
func (s *Service) Topic(topic string) (as string, known bool) {
	if as := mqttingest.BasicIngest(topic); as != "" {
		return as, true
	}
	if s.find(topic) != nil {
		return "", true
	}
	if strings.HasPrefix(topic, "$aws/") {
		s.unserved.add(topic, time.Now())
	}
	return "", false
}

// Partition implements broker.Reserved: requests keep their order for each device. Those that name no device, such as
// for provisioning, are one partition.
func (s *Service) Partition(topic string) string {
	to := s.find(topic)
	if to == nil {
		return ""
	}
	return cmp.Or(to.value(topic, "thing"), to.value(topic, "device"))
}

func (s *Service) find(topic string) *route {
	for i := range s.requests {
		if s.requests[i].matches(topic) {
			return &s.requests[i]
		}
	}
	return nil
}

// Filter implements broker.Reserved.
func (s *Service) Filter(filter string) (known, answers bool) {
	for i := range s.events {
		if s.events[i].meets(filter, "") {
			return true, false
		}
	}
	for i := range s.requests {
		if p := &s.requests[i].pattern; p.meets(filter, "accepted") || p.meets(filter, "rejected") {
			return true, true
		}
	}
	for i := range s.quiet {
		if s.quiet[i].meets(filter, "") {
			return true, true
		}
	}
	return false, false
}

// Serve implements broker.Reserved.
func (s *Service) Serve(ctx context.Context, r *broker.Request) error {
	to := s.find(r.Topic)
	if to == nil {
		return &broker.Refusal{Code: 0x90, Reason: "no service handles topic " + r.Topic}
	}
	return to.handle(ctx, &Request{r, to.pattern})
}
