package connectors

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestKafkaSourceContinuesAfterATruncation(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t, kfake.NumBrokers(2), kfake.SeedTopics(2, "plant"))
	cfg.Topic = "plant"
	send := func(partition int32, count int) {
		producer := kafkaClient(t, kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for range count {
			produce(t, producer, &kgo.Record{Topic: "plant", Partition: partition, Key: []byte("pump"), Value: []byte(reading)})
		}
	}
	send(0, 10)
	noError(t, kafka.MoveTopicPartition("plant", 0, 1-kafka.LeaderFor("plant", 0)))
	send(0, 20)
	send(1, 14)
	// The former leader had 15 records.
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "sluice-test"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: "plant", TopicID: kafka.TopicInfo("plant").TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 15}},
	}}
	try(commit.RequestWith(t.Context(), kafkaClient(t, kafka))).must(t)

	n := startNode(t)
	n.set(v1.ConnectorSource, cfg)
	if s := n.awaitRecords(34); s.State != v1.ConnectorRunning || len(n.stored()) != 34 {
		t.Errorf("got status %+v and %d messages, want 34", s, len(n.stored()))
	}
	n.awaitAlarm("up to offset 15 and continues at 10")
}

func TestKafkaSinkCompression(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setting string
		refusal *kerr.Error
		want    kgo.CompressionCodecType
	}{
		{"", nil, kgo.CodecSnappy},
		{"gzip", nil, kgo.CodecGzip},
		{"none", nil, kgo.CodecNone},
		{"", kerr.UnsupportedForMessageFormat, kgo.CodecNone},
		{"zstd", kerr.UnsupportedCompressionType, kgo.CodecNone},
	} {
		kafka, cfg := startKafka(t)
		if c.refusal != nil {
			kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: c.refusal, Count: 1})
		}
		n := startNode(t)
		n.feed.add("pump", 100)
		cfg.Compression = c.setting
		n.set(v1.ConnectorSink, cfg)
		s := n.awaitRecords(100)
		n.wantNoTrouble()
		first := kafkaClient(t, kafka, kgo.ConsumeTopics("readings")).PollFetches(t.Context()).Records()[0]
		if got := first.Attrs.CompressionType(); got != uint8(c.want) || (s.Notice != "") != (c.refusal != nil) {
			t.Errorf("%+v: got codec %d and notice %q", c, got, s.Notice)
		}
	}
}

// loginMessage returns the SASL message of a definition. kfake lacks these mechanisms, so the test accepts the login.
func loginMessage(t *testing.T, cfg v1.ConnectorConfig) (string, error) {
	kafka, target := startKafka(t)
	var message atomic.Value
	kafka.ControlKey(int16(kmsg.SASLHandshake), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		return req.ResponseKind(), nil, true
	})
	kafka.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		message.Store(string(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes))
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if cfg.SASL == saslIAM {
			resp.SASLAuthBytes = []byte(`{"version":"2020_10_22"}`)
		}
		return resp, nil, true
	})
	cfg.Servers, cfg.Topic = target.Servers, target.Topic
	client, err := dialKafka(t.Context(), &definition{ConnectorConfig: cfg})
	if err != nil {
		return "", err
	}
	client.Close()
	return message.Load().(string), nil
}

func issueToken(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if _, secret, _ := r.BasicAuth(); secret != "SECRET" {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprint(w, `{"error":"invalid_client","error_description":"SECRET2 is wrong"}`)
		return
	}
	fmt.Fprintf(w, `{"access_token":"for-%s","expires_in":3600}`, r.FormValue("scope"))
}

func TestKafkaWithOAuthAndIAM(t *testing.T) {
	// The keys in the environment end the search for credentials.
	for name, value := range map[string]string{"REGION": "eu-west-1", "ACCESS_KEY_ID": "NODE", "SECRET_ACCESS_KEY": "SECRET", "SESSION_TOKEN": "", "PROFILE": ""} {
		t.Setenv("AWS_"+name, value)
	}
	t.Setenv("HOME", t.TempDir())
	provider := httptest.NewServer(http.HandlerFunc(issueToken))
	defer provider.Close()
	for want, cfg := range map[string]v1.ConnectorConfig{
		"auth=Bearer static\x01pool=7":  {SASL: saslOAuth, Token: "static", OAuthExtensions: map[string]string{"pool": "7"}},
		"auth=Bearer for-kafka":         {SASL: saslOAuth, OAuthURL: provider.URL, OAuthScope: "kafka", User: "u", Password: "SECRET"},
		"status 401 invalid_client":     {SASL: saslOAuth, OAuthURL: provider.URL, User: "u", Password: "SECRET2"},
		`"x-amz-credential":"KEY/`:      {SASL: saslIAM, User: "KEY", Password: "SECRET"},
		`"x-amz-security-token":"temp"`: {SASL: saslIAM, User: "KEY", Password: "SECRET", Token: "temp"},
		`"x-amz-credential":"NODE/`:     {SASL: saslIAM},
	} {
		if got := fmt.Sprint(loginMessage(t, cfg)); !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOAuthTrustsTheConnectorsCA(t *testing.T) {
	t.Parallel()
	provider := httptest.NewTLSServer(http.HandlerFunc(issueToken))
	defer provider.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw})
	d := definition{ConnectorConfig: v1.ConnectorConfig{SASL: saslOAuth, OAuthURL: provider.URL, User: "u", Password: "SECRET", CA: string(ca)}}
	if _, _, err := d.saslMechanism(t.Context()).Authenticate(t.Context(), ""); err != nil {
		t.Error(err)
	}
}
