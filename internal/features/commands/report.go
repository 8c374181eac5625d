package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// Serve takes the reports of devices, and makes the topics of answers and events known.
func (s *Service) Serve(aws *awsiot.Service) {
	for _, kind := range commandstate.Kinds {
		response := commandstate.Prefix + kind + "/{device}/executions/{id}/response"
		for _, format := range []string{"", "/json", "/cbor"} {
			aws.Handle(response+format, func(ctx context.Context, r *awsiot.Request) error { return s.report(ctx, r, format) })
			aws.Answers(response + "/accepted" + format)
			aws.Answers(response + "/rejected" + format)
		}
	}
	aws.Announce(commandstate.EventPrefix + "{name}/{status}")
}

// answer is the message on .../accepted and .../rejected.
type answer struct {
	ID      string `json:"executionId"`
	Code    string `json:"error,omitempty"`
	Message string `json:"errorMessage,omitempty"`

	Timing *edgeproto.Timing `json:"timing,omitempty"`
}

// Reason codes of MQTT 5 for a report that is refused.
const (
	codeRefused   = 0x83
	codeMalformed = 0x99
)

func (s *Service) report(ctx context.Context, r *awsiot.Request, format string) error {
	refusal, err := s.record(ctx, r.Value("device"), r.Value("id"), r.Payload, format == "/cbor")
	if err != nil {
		return err
	}
	var timing *edgeproto.Timing
	if refusal.Code == "" && string(r.Payload) == edgeproto.TimingRequest {
		if timing, err = s.timing(ctx, r.Value("device"), r.Value("id")); err != nil {
			return err
		}
		if timing == nil {
			refusal = commandstate.Refusal{Code: "InvalidStateTransition", Message: "the command has ended: do not execute it"}
		}
	}
	encode, verdict, counter := json.Marshal, "/accepted", s.metrics.accepted
	if format == "/cbor" {
		encode = cbor.Marshal
	}
	if refusal.Code != "" {
		verdict, counter = "/rejected", s.metrics.rejected
	}
	counter.Inc()
	payload, err := encode(answer{r.Value("id"), refusal.Code, refusal.Message, timing})
	if err != nil {
		return fmt.Errorf("respond on %s: %w", r.Topic, err)
	}
	r.Send(r.Topic[:len(r.Topic)-len(format)]+verdict+format, payload)
	if refusal.Code == "" || r.Hears() {
		return nil
	}
	code := byte(codeRefused) // over HTTP nothing else tells it
	if slices.Contains([]string{invalidJSON, invalidRequest}, refusal.Code) {
		code = codeMalformed
	}
	return &broker.Refusal{Code: code, Reason: refusal.Code + ": " + refusal.Message}
}

// timing returns nil unless the command is in progress.
func (s *Service) timing(ctx context.Context, dev, id string) (*edgeproto.Timing, error) {
	list, err := s.List(ctx, commandstate.Selection{Device: dev, ID: id, Limit: 1})
	if err != nil || len(list) == 0 || list[0].Status != commandstate.InProgress {
		return nil, err
	}
	c := list[0]
	return &edgeproto.Timing{Issued: c.Created, Deadline: c.Deadline, Now: c.Updated, Sequence: c.Seq}, nil
}

func (s *Service) record(ctx context.Context, dev, id string, payload []byte, isCBOR bool) (commandstate.Refusal, error) {
	notFound := commandstate.Refusal{Code: "ResourceNotFound", Message: fmt.Sprintf("device %.128s has no command %.64s", dev, id)}
	if !telemetry.ValidDeviceID(dev) || !commandstate.ValidName(id) {
		return notFound, nil
	}
	report, refusal := decodeReport(payload, isCBOR)
	if refusal.Code != "" {
		s.logger.Debug("command status report rejected", "device", dev, "err", refusal.Message)
		return refusal, nil
	}
	report.Device, report.ID = dev, id
	response, err := s.callBatched(ctx, dev, report.Request(), urgent)
	if err != nil {
		return commandstate.Refusal{}, err
	}
	return commandstate.ReadReported(response)
}
