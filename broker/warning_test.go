package broker

import (
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestSuccessfulAckNamesWhatWasNotStored(t *testing.T) {
	t.Parallel()
	writes := []telemetry.Write{{Shard: 3, Index: 77}}
	results := map[string]telemetry.Result{
		"":                       {Applied: 1},
		"a is rounded":           {Applied: 1, Note: "a is rounded"},
		"b is rounded":           {Applied: 1, Note: "b is rounded", Writes: writes},
		"quarantined: no device": {Applied: 1, Quarantined: 1, Reason: "no device"},
	}
	m := newMemory()
	m.auto = func(p telemetry.Publish, done func(telemetry.Result)) { done(results[string(p.Payload)]) }
	c := pahoClient(t, start(t, Config{ClusterID: "c1"}, m), "c1", nil)
	for want, result := range results {
		r, err := c.Publish(t.Context(), &paho.Publish{Topic: topic1, QoS: 1, Payload: []byte(want)})
		if err != nil || r.ReasonCode != 0 || r.Properties.ReasonString != want {
			t.Fatalf("got %+v, %v, want success with %q", r, err, want)
		}
		if token := r.Properties.User.Get(userWriteToken); (token != "") != (result.Writes != nil) {
			t.Errorf("%q: write token %q", want, token)
		}
	}
}

func TestWarningsKeepToWhatTheClientTakes(t *testing.T) {
	t.Parallel()
	result := &telemetry.Result{Applied: 1, Note: "a is rounded"}
	for name, c := range map[string]*conn{
		"no problem information": {negotiated: negotiated{version: 5}},
		"small packets":          {negotiated: negotiated{version: 5, problemInfo: true, packetMax: 16}},
	} {
		if got, warned := c.appendWarningAck(nil, 4, 7, result); warned || len(got) > 0 {
			t.Errorf("%s: an ack of % x", name, got)
		}
	}
}
