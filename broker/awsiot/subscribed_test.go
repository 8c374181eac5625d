package awsiot

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/broker"
)

func TestWhoIsToldOfASubscription(t *testing.T) {
	s, got := New(), ""
	for _, topics := range []string{"$aws/things/{thing}/shadow/name/{name}/update/delta", "devices/{thing}/commands/{name}"} {
		s.OnSubscribe(topics, func(_ context.Context, sub *Subscription) error {
			got += sub.Value("thing") + ":" + sub.Value("name")
			return nil
		})
	}
	for filter, want := range map[string]string{
		"$aws/things/lamp/shadow/name/a/update/delta":    "lamp:a",
		"$aws/things/lamp/shadow/name/+/update/+":        "lamp:",
		"$aws/things/lamp/#":                             "lamp:",
		"devices/lamp/commands/#":                        "lamp:",
		"$aws/things/lamp/shadow/name/a/update/accepted": "",
		"$aws/things/+/shadow/name/a/update/delta":       "",
		"$aws/#":          "",
		"+/things/lamp/#": "", // a wildcard in front matches no reserved topic
		"#":               "",
	} {
		got = ""
		if err := s.Subscribed(t.Context(), &broker.Subscription{Filter: filter}); err != nil || got != want {
			t.Errorf("%s: told of %q, want %q (%v)", filter, got, want, err)
		}
	}
}
