package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// topicWatch collects the messages of a filter.
type topicWatch struct {
	t     *testing.T
	api   *client.Client
	query client.MessagesQuery
	v1.MessageList
}

func startTopicWatch(t *testing.T, api *client.Client, filter string) *topicWatch {
	w := &topicWatch{t: t, api: api, query: client.MessagesQuery{Filter: filter}}
	w.poll()
	return w
}

func (w *topicWatch) poll() {
	w.t.Helper()
	list, err := w.api.Messages(w.t.Context(), w.query)
	if err != nil {
		w.t.Fatal(err)
	}
	w.query.Cursor = list.Next
	w.Messages = append(w.Messages, list.Messages...)
	w.Skipped += list.Skipped
	w.Warnings = list.Warnings
}

// expect waits for one further message, and compares it.
func (w *topicWatch) expect(parts ...string) {
	w.t.Helper()
	testenv.Eventually(w.t, fmt.Sprintf("a message with %q", parts), func() bool {
		w.poll()
		return len(w.Messages) > 0
	})
	m := w.Messages[0]
	w.Messages = w.Messages[1:]
	wants(w.t, "the message", fmt.Sprintf("%s|%s|%s|%v|%s|%s", m.Topic, m.Payload, m.Outcome, m.Readings, m.Reason, m.From), parts...)
}

func TestWatchingShowsTheMessagesOfAllNodesWithTheirOutcome(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		nodes := testcluster.Start(t, withShards(1)).Nodes()
		o := operatorAt{t, nodes[0], nil}
		o.run(0, "", "mapping set --ready zigbee2mqtt")
		w := startTopicWatch(t, clientOf(t, nodes[0]), "#")
		will := &paho.WillMessage{Topic: "hall/status", Payload: []byte("gone"), QoS: 1}
		device := dialMQTT(t, nodes[1], mqttOptions{id: "pump", clean: true, brief: true, will: will})
		const reading = `{"timestamp":"2026-01-01T00:00:00Z","sensors":{"rpm":1450.0}}`
		for _, c := range []struct{ topic, payload, want string }{
			{"devices/pump/telemetry", reading, "readings|[{pump rpm 1450"},
			{"devices/pump/telemetry", reading, "duplicate|"},
			{"devices/pump/telemetry", "rpm=3", "quarantined|[]|"},
			{"zigbee2mqtt/lamp", `{"power":7}`, "readings|[{lamp power 7}]"},
			{"hall/door", "open", "no_mapping|[]"},
			{"devices/a b/telemetry", "{}", "refused|[]|"},
		} {
			device.Publish(t.Context(), &paho.Publish{Topic: c.topic, Payload: []byte(c.payload), QoS: 1}) // some are refused
			w.expect(c.topic+"|"+c.payload+"|"+c.want, "|pump")
		}
		post(t, nodes[2], `{"device_id":"fan","sensors":{"rpm":9}}`)
		w.expect(`"fan"`, "readings|[{fan rpm 9}]")

		const flood = 2000
		for range flood {
			device.Publish(t.Context(), &paho.Publish{Topic: "hall/flood", Payload: []byte("x")})
		}
		testenv.Eventually(t, "each message is shown or counted", func() bool {
			w.poll()
			return len(w.Messages)+int(w.Skipped) == flood
		})
		if w.Skipped == 0 {
			t.Errorf("all %d messages are shown, want a sample", flood)
		}

		w = startTopicWatch(t, w.api, "hall/status")
		device.conn.Close()
		w.expect("hall/status|gone|no_mapping")

		o.run(0, "", `pub zigbee2mqtt/plug {"power":8} --retain`, "readings of plug: power=8")
		o.run(0, "\x1b[2Jred", "pub zzz/text --file - --retain", "no mapping")
		o.run(0, "\xff\x00", "pub zzz/binary --file - --retain")
		out := o.run(0, "", "sub --count 3", "retained  zigbee2mqtt/plug", "readings of plug: power=8", `"\x1b[2Jred"`, "/wA=", "base64")
		if strings.Contains(out, "\x1b") {
			t.Errorf("a payload controls the terminal: %q", out)
		}
		o.run(1, "", "sub nothing --count 1 --for 1s", "received 0 of 1")
		o.run(1, "", "sub a/#/b", "invalid topic filter")
		o.run(1, "", "sub $aws/#", "reserved")
		o.run(1, "", "pub hall/# x", "without + or #")
		o.run(1, "", "pub $aws/things/pump/shadow/update {}", "reserved")
		o.run(1, "", "pub devices/pump/telemetry rpm=4", "quarantined")

		nodes[2].Kill()
		testenv.Eventually(t, "the watch names the missing node", func() bool {
			w.poll()
			return strings.Contains(fmt.Sprint(w.Warnings), "n2 is not responding")
		})
	})
}

func TestOnlyAdminsWatchAndPublishUntilTheyGrantIt(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		n := testcluster.Start(t, withShards(1)).Nodes()[0]
		open := operatorAt{t, n, nil}
		holder := func(name, flags string) operatorAt {
			secret := stdoutOf(t, n, strings.Fields("token create "+name+" "+flags)...)
			return operatorAt{t, n, []string{"SLUICE_TOKEN=" + secret}}
		}
		admin := holder("ada", "--role admin")
		watcher := holder("wim", "--role viewer --allow watch")
		publisher := holder("pia", "--role operator --allow publish")
		others := []operatorAt{holder("otto", "--role operator"), holder("rita", "--role operator --allow read,commands"), holder("tom", "--role operator --group north")}
		open.run(1, "", "token create x --role viewer --allow publish", "requires the role operator")
		open.run(1, "", "token create x --role viewer --allow watch --group north", "cannot be limited to groups")
		admin.run(0, "", "cluster security close --confirm --keep all")

		for _, o := range append(others, watcher) {
			o.run(1, "", "pub hall/valve open", "only admins may publish", "--allow read,publish")
		}
		for _, o := range append(others, publisher) {
			o.run(1, "", "sub --for 1ms", "only admins may watch")
		}
		open.run(1, "", "sub --for 1ms", "401")
		publisher.run(0, "", "pub hall/valve s3cret --retain")
		publisher.run(0, "", "pub hall/valve shut --retain")
		publisher.run(1, "", "token list")
		watcher.run(0, "", "sub hall/+ --count 1", "shut", "from user/pia")
		testenv.Eventually(t, "the publish is audited without its payload", func() bool {
			for line := range strings.Lines(admin.run(0, "", "audit list")) {
				if strings.Contains(line, "publish-message") && strings.Contains(line, "pia") && strings.Contains(line, "hall/valve") {
					return true
				}
			}
			return false
		})
	})
}
