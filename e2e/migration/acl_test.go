package migration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

var (
	aclUsers   = []string{"ann", "bob", "cy"}
	aclClients = []string{"c1", "c2", "c1/c2", "c+"}
	aclLevels  = []string{"site", "devices", "ann", "bob", "c1", "c2", "a b"}
)

// endTopic follows the other messages, and everybody may read it.
const endTopic = "end"

func pick(rng *rand.Rand, from ...string) string { return from[rng.IntN(len(from))] }

func generateTopic(rng *rand.Rand, extra ...string) string {
	levels := make([]string, 1+rng.IntN(3))
	for i := range levels {
		levels[i] = pick(rng, append(extra, aclLevels...)...)
	}
	return strings.Join(levels, "/")
}

// generateACL returns a file, and topics near its lines. Only an inexact file has lines that a policy cannot express.
func generateACL(rng *rand.Rand, inexact bool) (text string, topics []string) {
	line := func(keyword, access string, extra ...string) {
		filter := generateTopic(rng, append(extra, "+", "+")...) + pick(rng, "", "/#")
		text += fmt.Sprintf("%s %s %s\n", keyword, access, filter)
		for range 2 {
			fill := strings.NewReplacer("+", pick(rng, aclLevels...), "#", generateTopic(rng), "%u", pick(rng, aclUsers...), "%c", pick(rng, "c1", "c2", "c1/c2"), "*", "x")
			topics = append(topics, fill.Replace(filter))
		}
	}
	if inexact {
		line("topic", "readwrite")
		line("pattern", "deny", "%u", "%c")
		line("pattern", "readwrite", "*", "*", "*")
	}
	for range 3 {
		line("pattern", pick(rng, "read", "write", "readwrite"), "%u", "%u", "%c", "x-%c")
	}
	for _, user := range aclUsers[:2] {
		text += "user " + user + "\n"
		for range 4 {
			line("topic", pick(rng, "read", "write", "readwrite", "deny"))
		}
		text += "topic read " + endTopic + "\n"
	}
	text += fmt.Sprintf("user cy\ntopic read %s\nuser admin\ntopic write #\n", endTopic)
	return text, append(topics, "devices/ann/config", "devices/cy/config")
}

// grants returns what a broker permits to one client. It is nil if the client cannot connect.
func (r *rig) grants(address, user, clientID string, topics []string) map[string]bool {
	var mu sync.Mutex
	granted := map[string]bool{}
	ended := make(chan struct{}, 1)
	c := r.connect(address, clientID, user, user+"-secret", func(p *paho.Publish) {
		mu.Lock()
		defer mu.Unlock()
		if p.Topic == endTopic {
			ended <- struct{}{}
		} else if string(p.Payload) == "admin" {
			granted["receive "+p.Topic] = true
		}
	})
	if c == nil {
		return nil
	}
	defer c.Disconnect(&paho.Disconnect{})
	publish := func(c *paho.Client, topic, payload string) bool {
		response, err := c.Publish(r.t.Context(), &paho.Publish{Topic: topic, Payload: []byte(payload), QoS: 1})
		if response == nil {
			must(r.t, err)
		}
		return response.ReasonCode < 0x80
	}
	for _, topic := range topics {
		if publish(c, topic, "own") {
			granted["publish "+topic] = true
		}
	}
	_, err := c.Subscribe(r.t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "#", QoS: 1}}})
	must(r.t, err)
	admin := r.connect(address, "admin", "admin", "admin-secret", func(*paho.Publish) {})
	defer admin.Disconnect(&paho.Disconnect{})
	for _, topic := range topics {
		publish(admin, topic, "admin")
	}
	if !publish(admin, endTopic, "") {
		return granted // a generated denial covers it
	}
	testenv.Eventually(r.t, "the last message arrives", func() bool { return len(ended) > 0 }, 2*time.Minute)
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(granted)
}

func TestDecisionsEqualThoseOfMosquitto(t *testing.T) {
	r := newRig(t, 1)
	r.addUsers(append(aclUsers, "admin")...)
	r.run("sluice device import passwd; sluice device logins required")
	decisions, permitted, narrowed := 0, 0, 0
	for seed := range uint64(12) {
		inexact := seed%3 == 2
		acl, topics := generateACL(rand.New(rand.NewPCG(seed, 0)), inexact)
		acl = strings.ReplaceAll(acl, "deny +/#", "deny site/#")
		acl = strings.ReplaceAll(acl, "deny +\n", "deny site\n") // both would cover endTopic
		r.write("acl", acl)
		r.startOld("password_file passwd", "acl_file acl")
		if out, err := r.try("sluice policy import acl --confirm"); (err != nil) != inexact {
			t.Fatalf("%s\n%v: %s", acl, err, out)
		}
		r.run("sluice policy import acl --confirm --leave-out")
		for _, user := range aclUsers {
			for _, clientID := range aclClients {
				theirs := r.grants(r.old, user, clientID, topics)
				ours := r.grants(r.nodes[0].MQTT, user, clientID, topics)
				decisions += 2 * len(topics)
				permitted += len(ours)
				narrowed += len(theirs) - len(ours)
				for grant := range ours {
					if !theirs[grant] {
						t.Errorf("%s as %s may %s only in Sluice:\n%s", clientID, user, grant, acl)
					}
				}
				if !inexact && !strings.ContainsAny(clientID, "/+") && !maps.Equal(ours, theirs) {
					t.Errorf("%s as %s: Sluice grants %v, Mosquitto %v:\n%s", clientID, user, ours, theirs, acl)
				}
			}
		}
	}
	t.Logf("%d decisions: %d permissions on both brokers, and %d documented ones only on Mosquitto", decisions, permitted, narrowed)
	if permitted < decisions/20 {
		t.Error("the generated files permit almost nothing")
	}
	for _, address := range []string{r.old, r.nodes[0].MQTT} {
		_, hash, _ := strings.Cut(strings.Fields(r.read("passwd"))[0], ":")
		for _, password := range []string{hash, "bob-secret"} {
			if r.connect(address, "c1", "ann", password, nil) != nil {
				t.Errorf("%s accepts the password %s for ann", address, password)
			}
		}
	}
}

func TestAnImportWithAnErrorChangesNothing(t *testing.T) {
	r := newRig(t, 1)
	r.addUsers("ann", "taken")
	r.run("sluice device register taken --token; sluice device import passwd --dry-run --leave-out")
	r.write("acl", "user ann\ntopic a/#\ntopic readonly b\n")
	for script, want := range map[string]string{"sluice device import passwd": "line 2: taken already has other credentials", "sluice policy import acl --leave-out": "line 3"} {
		if out, err := r.try(script); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %v and %q, want %q", script, err, out, want)
		}
	}
	if out := r.run("sluice device credentials; sluice policy list"); strings.Contains(out, "ann") || strings.Contains(out, "acl") {
		t.Errorf("the cluster has changed:\n%s", out)
	}
}
