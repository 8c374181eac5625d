package httpapi

import (
	"log/slog"
	"strings"
	"testing"
)

func TestConfigNamesEveryProblem(t *testing.T) {
	_, err := New(slog.New(slog.DiscardHandler), nil, Config{BodyBytesMax: 10, MessageBytesMax: 20, StreamsMax: -1}, Deps{})
	for _, want := range []string{"MessageBytesMax 20", "StreamsMax is -1"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v lacks %q", err, want)
		}
	}
}

func TestARuleForAnUnknownRouteIsRefused(t *testing.T) {
	s, err := New(slog.New(slog.DiscardHandler), nil, Config{}, Deps{})
	if err != nil {
		t.Fatal(err)
	}
	s.Admit(Reading(ByPath), "GET", "/api/v1/misspelt")
	if err := s.Finish(); err == nil || !strings.Contains(err.Error(), "misspelt") {
		t.Errorf("Finish returned %v, want an error that names the route", err)
	}
}
