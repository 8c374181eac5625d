package connectors

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestInvalidDefinitionsNameTheFieldButNoSecret(t *testing.T) {
	t.Parallel()
	const kafka, nats = `"type":"kafka","servers":["k:9092"],"topic":"t"`, `"type":"nats","servers":["n:4222"],"stream":"S"`
	for _, c := range []struct {
		direction    v1.ConnectorDirection
		fields, want string
	}{
		{"sink", kafka, ""},
		{"sink", nats + `,"subject":"a.b"`, ""},
		{"source", nats + `,"subject":"a.*.>","mapping_topic":"devices/{key}/telemetry"`, ""},
		{"source", kafka + `,"servers":["[::1]:9092"],"from":"2026-01-01T00:00:00Z"`, ""},
		{"sink", kafka + `,"servers":[]`, "servers must list"},
		{"sink", kafka + `,"servers":["k"]`, "server 1 must be HOST:PORT"},
		{"source", nats + `,"servers":["n:1","nats://u:SECRET@n:4222"]`, "server 2 must be HOST:PORT"},
		{"source", nats + `,"servers":["SECRET@n:4222"]`, "server 1 must be HOST:PORT"},
		{"sink", kafka + `,"topic":"a b"`, `topic "a b"`},
		{"sink", kafka + `,"group":"g"`, "only to sources"},
		{"sink", kafka + `,"user":"u","password":"SECRET"`, "sasl and user"},
		{"sink", kafka + `,"sasl":"gssapi","user":"u","password":"SECRET"`, `sasl "gssapi"`},
		{"sink", kafka + `,"token":"SECRET"`, "only to NATS"},
		{"sink", kafka + `,"compression":"brotli"`, `compression "brotli"`},
		{"source", kafka + `,"compression":"gzip"`, "only to Kafka sinks"},
		{"source", nats + `,"domain":"a.b"`, `domain "a.b"`},
		{"sink", kafka + `,"sasl":"oauthbearer"`, "either token or oauth_url"},
		{"sink", kafka + `,"sasl":"oauthbearer","user":"u","password":"p","oauth_url":"https://u:SECRET@idp"`, "https URL"},
		{"sink", kafka + `,"sasl":"oauthbearer","user":"u","password":"p","oauth_url":"http://idp"`, "https URL"},
		{"sink", kafka + `,"sasl":"aws-msk-iam"`, "needs tls"},
		{"sink", kafka + `,"ca":"SECRET"`, "no PEM certificate"},
		{"sink", kafka + `,"cert":"PRIVATE KEY SECRET"`, "must not contain a private key"},
		{"sink", kafka + `,"key":"SECRET"`, "cert and key"},
		{"sink", nats + `,"subject":"a.>"`, "without wildcards"},
		{"source", nats + `,"subject":"a.>.b"`, "subject filter"},
		{"source", nats + `,"credentials":"SECRET"`, "user JWT"},
		{"source", nats + `,"user":"u","password":"SECRET","token":"SECRET"`, "only one of"},
		{"source", kafka + `,"mapping_topic":"a/{device}"`, "mapping_topic"},
		{"source", kafka + `,"from":"yesterday"`, `from "yesterday"`},
		{"source", kafka + `,"later":1`, "unknown field"},
	} {
		_, err := parse(id{c.direction, "name"}, "{"+c.fields+"}")
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "SECRET")) {
			t.Errorf("%s {%s}: got %v, want %q", c.direction, c.fields, err, c.want)
		}
	}
}

func TestSourcesCannotShareAGroup(t *testing.T) {
	t.Parallel()
	texts := map[string]string{
		"a": `{"type":"kafka","servers":["k:9092"],"topic":"t"}`,
		"b": `{"type":"kafka","servers":["k:9092"],"topic":"u","group":"sluice-a"}`,
		"c": `{"type":"kafka","servers":["other:9092"],"topic":"t","group":"sluice-a"}`,
	}
	if err := check(v1.ConnectorSource, texts, "b"); err == nil || !strings.Contains(err.Error(), "already used by source a") {
		t.Errorf("same brokers: got %v", err)
	}
	if err := check(v1.ConnectorSource, texts, "c"); err != nil {
		t.Errorf("other brokers: got %v", err)
	}
}

func TestDescriptionOmitsSecrets(t *testing.T) {
	t.Parallel()
	d := definition{ConnectorConfig: v1.ConnectorConfig{User: "u", Key: "SECRET", Password: "SECRET", Token: "SECRET", Credentials: "SECRET"}}
	c := d.describe()
	text, _ := json.Marshal(c)
	if strings.Contains(string(text), "SECRET") || !slices.Equal(c.Secrets, []string{"credentials", "key", "password", "token"}) || d.Password != "SECRET" {
		t.Errorf("got %s from %+v", text, d)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"type":"kafka","servers":["k:9092"],"topic":"t","sasl":"plain","user":"u","password":"p"}`)
	f.Add(`{"type":"nats","servers":["n:4222"],"stream":"S","subject":"a.>","from":"2026-01-01T00:00:00Z"}`)
	f.Fuzz(func(t *testing.T, text string) {
		d, err := parse(id{v1.ConnectorSource, "name"}, text)
		if err != nil {
			return
		}
		again, _ := json.Marshal(d)
		if _, err := parse(d.id, string(again)); err != nil {
			t.Errorf("%s is valid, but %s is not: %v", text, again, err)
		}
	})
}
