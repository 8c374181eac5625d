package jobs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

const topics = "$aws/things/{thing}/jobs/"

// Serve answers devices on the topics of AWS IoT Core.
func (s *Service) Serve(aws *awsiot.Service) {
	aws.Handle(topics+"get", s.handler(jobstate.Pending))
	aws.Handle(topics+"start-next", s.handler(jobstate.StartNext))
	for _, job := range []string{"{job}/", "{job}/{namespace}/"} {
		aws.Handle(topics+job+"get", s.handler(jobstate.Describe))
		aws.Handle(topics+job+"update", s.handler(jobstate.Update))
	}
	aws.Handle(topics+"{job}", s.invalidTopic)
	aws.Handle(topics+"{job}/{call}", s.invalidTopic)
	for _, level := range []string{"notify", "notify-next"} {
		aws.Announce(topics + level)
		aws.Announce(topics + level + "-namespace-{name}")
	}
	aws.Announce("$aws/events/job/{job}/{operation}")
	aws.Announce("$aws/events/jobExecution/{job}/{operation}")
	aws.OnDelivery(topics+"{notice}", s.expandNotice)
}

func (s *Service) handler(op jobstate.Op) awsiot.Handler {
	return func(ctx context.Context, r *awsiot.Request) error {
		namespace, ok := strings.CutPrefix(r.Value("namespace"), "namespace-")
		if (ok || namespace != "") && (!ok || !NamePattern.MatchString(namespace)) {
			return s.invalidTopic(ctx, r)
		}
		if op == jobstate.Update { // as with AWS, the device has its answer before it hears of its next job
			notices := "$aws/things/" + r.Value("thing") + "/jobs/notify"
			defer r.Hold(func(topic string) bool { return strings.HasPrefix(topic, notices) })()
		}
		packet, again := r.Packet()
		reply, err := s.Answer(ctx, &Call{Op: op, Device: r.Value("thing"), Job: r.Value("job"), Namespace: namespace, Payload: r.Payload, Again: again})
		if err != nil && packet != 0 {
			return err // the device sends it again by itself
		}
		if e := reply.Execution; e != nil && e.Status.Ended() {
			reply.Code, reply.Message = jobstate.TerminalStateReached, fmt.Sprintf("job %s is %s on %s", e.JobID, e.Status, e.ThingName)
			reply.Execution, reply.ExecutionState = nil, &ExecutionState{e.Status, e.StatusDetails, e.VersionNumber}
		}
		if reply.Code != "" {
			return reject(r, reply)
		}
		return r.Accept(reply)
	}
}

func reject(r *awsiot.Request, reply *Reply) error {
	if !r.Hears() { // it has come by POST /topics
		return &broker.Refusal{Code: 0x83, Reason: reply.Code + ": " + reply.Message}
	}
	return r.Reject(reply)
}

func (s *Service) invalidTopic(_ context.Context, r *awsiot.Request) error {
	_, token, _, _ := (&Call{Payload: r.Payload}).request()
	return reject(r, &Reply{
		Code: jobstate.InvalidTopic, ClientToken: token, Timestamp: s.now().Unix(),
		Message: "devices can publish to jobs/get, jobs/start-next, jobs/$next/get, jobs/JOB/get and jobs/JOB/update, and subscribe to jobs/notify and jobs/notify-next",
	})
}

// expandNotice has the placeholders replaced in the document of a notice, and in nothing that a device has written.
func (s *Service) expandNotice(level func(string) string, payload []byte) []byte {
	var next struct {
		Execution struct{ JobDocument json.RawMessage }
	}
	if s.Expand == nil || !bytes.Contains(payload, placeholder) || json.Unmarshal(payload, &next) != nil || next.Execution.JobDocument == nil {
		return payload
	}
	document := next.Execution.JobDocument
	at := bytes.LastIndex(payload, document) // it is the last member
	return bytes.Join([][]byte{payload[:at], s.Expand(level("thing"), document), payload[at+len(document):]}, nil)
}
