package awsiot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/broker"
)

// serveDefender takes what agents report of a device's network, and makes readings of the figures: the anomaly detectors
// see a device that suddenly talks to many others.
func serveDefender(s *Service) {
	s.Handle("$aws/things/{thing}/defender/metrics/json", func(ctx context.Context, r *Request) error {
		return defender(ctx, r, json.Unmarshal, json.Marshal)
	})
	s.Handle("$aws/things/{thing}/defender/metrics/cbor", func(ctx context.Context, r *Request) error {
		return defender(ctx, r, cbor.Unmarshal, cbor.Marshal)
	})
}

type report map[string]any

// defenderAnswer is what agents wait for.
type defenderAnswer struct {
	ThingName string         `json:"thingName"`
	ReportID  any            `json:"reportId,omitempty"`
	Status    string         `json:"status"`
	Details   *defenderError `json:"statusDetails,omitempty"`
	Timestamp int64          `json:"timestamp"`
}

type defenderError struct {
	ErrorCode    string
	ErrorMessage string
}

func defender(ctx context.Context, r *Request, read func([]byte, any) error, write func(any) ([]byte, error)) error {
	out := defenderAnswer{ThingName: r.Value("thing"), Status: "ACCEPTED", Timestamp: r.Received.Unix()}
	answer := r.Accept
	why := ""
	var all report
	if err := read(r.Payload, &all); err != nil {
		why = "invalid report: " + err.Error()
	} else {
		out.ReportID = all.in("header", "hed").value("report_id", "rid")
		refused := (*broker.Refusal)(nil)
		switch err := store(ctx, r, out.ThingName, readings(all)); {
		case errors.As(err, &refused):
			why = refused.Reason
		case err != nil:
			return err
		}
	}
	if why != "" {
		out.Status, out.Details, answer = "REJECTED", &defenderError{"InvalidPayload", why}, r.Reject
	}
	b, err := write(out)
	if err != nil {
		return fmt.Errorf("respond to report: %w", err)
	}
	return answer(b)
}

// figures are the names of readings, with where they are in a report: by long names or short ones.
var figures = map[string][][2]string{
	"defender.tcp_ports":   {{"listening_tcp_ports", "tp"}, {"total", "t"}},
	"defender.udp_ports":   {{"listening_udp_ports", "up"}, {"total", "t"}},
	"defender.connections": {{"tcp_connections", "tc"}, {"established_connections", "ec"}, {"total", "t"}},
	"defender.bytes_in":    {{"network_stats", "ns"}, {"bytes_in", "bi"}},
	"defender.bytes_out":   {{"network_stats", "ns"}, {"bytes_out", "bo"}},
	"defender.packets_in":  {{"network_stats", "ns"}, {"packets_in", "pi"}},
	"defender.packets_out": {{"network_stats", "ns"}, {"packets_out", "po"}},
}

// readings are the figures of a report.
func readings(all report) map[string]float64 {
	out := map[string]float64{}
	for name, path := range figures {
		at, last := all.in("metrics", "met"), path[len(path)-1]
		for _, level := range path[:len(path)-1] {
			at = at.in(level[0], level[1])
		}
		if v, ok := number(at.value(last[0], last[1])); ok {
			out[name] = v
		}
	}
	custom := all.in("custom_metrics", "cmet")
	for name := range custom {
		list, _ := custom[name].([]any) // of one value
		for _, item := range list {
			if v, ok := number(object(item)["number"]); ok {
				out["defender."+name] = v
			}
		}
	}
	return out
}

func store(ctx context.Context, r *Request, device string, sensors map[string]float64) error {
	if len(sensors) == 0 {
		return &broker.Refusal{Reason: "the report has no metrics"}
	}
	b, err := json.Marshal(map[string]any{"sensors": sensors})
	if err != nil {
		return fmt.Errorf("encode report metrics: %w", err)
	}
	return r.Store(ctx, device, b)
}

// in is an object within one, by its long or short name.
func (o report) in(long, short string) report { return object(o.value(long, short)) }

func (o report) value(long, short string) any {
	if v, ok := o[long]; ok {
		return v
	}
	return o[short]
}

// object is a value as JSON or CBOR gives it, nil if it is none.
func object(v any) report {
	switch m := v.(type) {
	case map[string]any:
		return m
	case map[any]any:
		out := report{}
		for k, x := range m {
			if name, ok := k.(string); ok {
				out[name] = x
			}
		}
		return out
	}
	return nil
}

func number(v any) (float64, bool) {
	switch n := v.(type) {
	case float64:
		return n, true
	case uint64:
		return float64(n), true
	case int64:
		return float64(n), true
	}
	return 0, false
}
