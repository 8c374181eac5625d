package migration

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

const loadDevices = 50

// load publishes on Mosquitto at a steady rate. Half of the devices count, and the others repeat one value.
type load struct {
	conn *tls.Conn
	rate int
	sent atomic.Int64
}

func (l *load) send(messages int) error {
	out := bufio.NewWriter(l.conn)
	began := time.Now()
	for i := range messages {
		if i%loadDevices == 0 {
			out.Flush()
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(l.rate))))
		}
		n := int(l.sent.Add(1)) - 1
		device := n % loadDevices
		value := n / loadDevices * (device % 2)
		out.Write(mqtt.V311.AppendPublish(nil, uint16(n%65535+1), fmt.Sprintf("site/m%d/count", device), strconv.AppendInt(nil, int64(value), 10), false))
	}
	return out.Flush()
}

// startSource returns a load whose messages a source reads over TLS.
func (r *rig) startSource(rate int, settings ...string) *load {
	ca := tlstest.New(r.t)
	ca.Issue("old", 2, "", "127.0.0.1")
	r.startOld(append(settings, "allow_anonymous true", "certfile "+ca.Path("old.pem"), "keyfile "+ca.Path("old.key"))...)
	r.write("site.yaml", `rules: [{topic: "site/{device}/{sensor}", payload: number}]`)
	r.run(fmt.Sprintf("sluice mapping set --rules site.yaml; sluice feed source set old --mqtt %s --tls-ca %s", r.old, ca.Path("ca.pem")))
	conn, err := tls.Dial("tcp", r.old, ca.Client(""))
	must(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	_, err = mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: "load", Clean: true}), mqtt.Connack)
	must(r.t, err)
	go io.Copy(io.Discard, conn)
	return &load{conn: conn, rate: rate}
}

func (r *rig) source() v1.Connector {
	list, _ := r.api.Connectors(r.t.Context(), v1.ConnectorSource)
	return append(list, v1.Connector{})[0]
}

// sourceRate is MIGRATION_RATE, or a rate that a busy machine sustains.
func sourceRate() int {
	rate, _ := strconv.Atoi(os.Getenv("MIGRATION_RATE"))
	return cmp.Or(rate, 500)
}

func TestSourceKeepsUpWithTheDefaultsOfMosquitto(t *testing.T) {
	r := newRig(t, 3)
	l := r.startSource(sourceRate())
	began := time.Now()
	must(t, l.send(20*l.rate))
	ended := time.Now()
	testenv.Eventually(t, "the source has all messages", func() bool { return r.source().Records >= l.sent.Load() }, 2*time.Minute)
	t.Logf("%d messages in %.1f s; the source finished %.1f s later", l.sent.Load(), ended.Sub(began).Seconds(), time.Since(ended).Seconds())
	r.wantStoredOnce(l)
}

func TestSourceSurvivesTheLossOfItsNode(t *testing.T) {
	r := newRig(t, 3)
	l := r.startSource(sourceRate(), "max_queued_messages 1000000")
	done := make(chan error)
	go func() { done <- l.send(20 * l.rate) }()
	testenv.Eventually(t, "the source reads", func() bool { return r.source().Records > int64(8*l.rate) }, 2*time.Minute)
	node := r.source().Node
	victim := slices.IndexFunc(r.nodes, func(n *devcluster.Node) bool { return n.ID == node })
	must(t, r.nodes[victim].Kill())
	r.useNode(r.nodes[(victim+1)%len(r.nodes)])
	must(t, <-done)
	r.wantStoredOnce(l)
}

func (r *rig) wantStoredOnce(l *load) {
	each := int(l.sent.Load()) / loadDevices
	for device := loadDevices - 1; device >= 0; device-- { // the last one has the last message
		name := fmt.Sprint("m", device)
		if device%2 == 1 {
			testenv.Eventually(r.t, name+" has its last reading", func() bool { return r.values(name, "count")[each-1] > 0 }, 2*time.Minute)
		}
		values := r.values(name, "count")
		rows := 0
		for _, n := range values {
			rows += n
		}
		if rows != each || device%2 == 1 && len(values) != each {
			r.t.Errorf("%s has %d rows with %d values, want %d rows", name, rows, len(values), each)
		}
	}
}

func TestSourceNamesTheQueueThatHasOverflowed(t *testing.T) {
	r := newRig(t, 1)
	l := r.startSource(5000)
	testenv.Eventually(t, "the session is saved", func() bool { return r.source().State == v1.ConnectorRunning }, 2*time.Minute)
	must(t, r.nodes[0].Terminate())
	must(t, l.send(1500))
	must(t, r.nodes[0].Start())
	testenv.Eventually(t, "the source reads the queue", func() bool { return r.source().Records > 0 }, 2*time.Minute)
	must(t, l.send(loadDevices))
	testenv.Eventually(t, "an alarm names the setting", func() bool {
		out, _ := r.try("sluice status")
		return strings.Contains(out, "max_queued_messages")
	}, 2*time.Minute)
	t.Log(r.source().LastError)
}
