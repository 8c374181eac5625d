package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// writeSlack allows for the scheduling of the agent between its last check and its system call.
const writeSlack = 300 * time.Millisecond

// issuedWrite is the model of one command. Its value is its ID, and its index in writeRun.issued.
type issuedWrite struct {
	machine   *lossyMachine
	register  int
	until     time.Time // it must not arrive later; zero if it must never arrive
	why       string
	ended     bool
	succeeded bool
}

func (w *issuedWrite) limit(until time.Time, why string) {
	if until.Before(w.until) {
		w.until = until
		w.why = why
	}
}

// writeRun applies faults to one agent with a machine for each protocol.
type writeRun struct {
	*testing.T
	random   *rand.Rand
	node     *devcluster.Node
	api      *client.Client
	site     *edgeSite
	machines []*lossyMachine
	issued   []*issuedWrite

	register  int
	permitted bool
	versions  int // of the local file
}

// TestWritesKeepTheirGuarantees checks docs/guides/edge/writes.md. WRITE_SEEDS lists the seeds, as `make test-writes` does.
func TestWritesKeepTheirGuarantees(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	for text := range strings.FieldsSeq(cmp.Or(os.Getenv("WRITE_SEEDS"), "1")) {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			r := startWriteRun(t, seed)
			defer r.judge()
			episodes := []func(){r.loss, r.lossWithFault, r.outage, r.forbidden, r.remote, r.restore, r.mixture}
			for _, i := range r.random.Perm(len(episodes)) {
				episodes[i]()
				r.settle()
			}
			time.Sleep(machineLoss + time.Second) // for the last retransmissions
		})
	}
}

func startWriteRun(t *testing.T, seed uint64) *writeRun {
	r := &writeRun{T: t, random: rand.New(rand.NewPCG(seed, 0)), permitted: true}
	for _, protocol := range []string{"tcp", "rtuovertcp", "serial", "opcua"} {
		r.machines = append(r.machines, startLossyMachine(t, protocol))
	}
	c := testcluster.Start(t, edgeNode, withShards(2))
	r.node = c.Nodes()[0]
	r.api = clientOf(t, r.node)
	r.site = startEdge(t, c, "plant", r.config(0, writePermission))
	r.settle()
	return r
}

const writePermission = ", write: {min: 0, max: 65535}"

func (r *writeRun) config(register int, permission string) string {
	text := "modbus:\n"
	for _, m := range r.machines {
		text += m.entry(register, permission)
	}
	return text
}

func (r *writeRun) oneOf(steps ...func()) { steps[r.random.IntN(len(steps))]() }

func (r *writeRun) sendTo(m *lossyMachine, timeout string) *issuedWrite {
	request := v1.CommandRequest{ID: strconv.Itoa(len(r.issued)), Timeout: timeout}
	request.Payload = fmt.Appendf(nil, `{"sensor":"speed","value":%s}`, request.ID)
	w := &issuedWrite{machine: m, register: r.register, why: "its deadline"}
	r.issued = append(r.issued, w)
	testenv.Eventually(r.T, "the command is accepted", func() error {
		c, err := r.api.SendCommand(r.Context(), m.device(), request)
		w.until = c.Deadline.Time()
		return err
	})
	if !r.permitted {
		w.limit(time.Time{}, "it was issued without permission")
	}
	return w
}

func (r *writeRun) sendAll(timeout string) {
	r.Logf("send from %d with a timeout of %s", len(r.issued), timeout)
	for _, m := range r.machines {
		r.sendTo(m, timeout)
	}
}

func (r *writeRun) send()       { r.sendAll("1h") }
func (r *writeRun) sendUrgent() { r.sendAll("2s") }

// observe holds the cluster to its word, and reports whether all commands have ended.
func (r *writeRun) observe() bool {
	ended := true
	for c, err := range r.api.Commands(r.Context(), client.CommandsQuery{}) {
		if err != nil {
			return false
		}
		id, _ := strconv.Atoi(c.ID)
		w := r.issued[id]
		w.ended = c.Ended
		w.succeeded = w.succeeded || c.Status == "SUCCEEDED"
		ended = ended && c.Ended
		switch {
		case c.Status == "FAILED", c.Status == "REJECTED", c.ReasonCode == "NOT_WRITTEN", c.Status == "CANCELED" && c.Acknowledged == nil:
			w.limit(time.Time{}, "it was "+c.Status+": "+c.Reason)
		case c.Ended && !strings.HasPrefix(c.ReasonCode, "$"):
			w.limit(time.Now(), "its report")
		}
	}
	return ended
}

func (r *writeRun) awaitEnds() {
	testenv.Eventually(r.T, "all commands have ended", r.observe)
}

// settle ends the faults, and requires that each machine can be written again.
func (r *writeRun) settle() {
	r.reconnect()
	if !r.permitted {
		r.permit()
	}
	r.site.await(devedge.Drained)
	for _, m := range r.machines {
		testenv.Eventually(r.T, m.device()+" is written", func() bool {
			w := r.sendTo(m, "1h")
			r.awaitEnds()
			return w.succeeded
		})
	}
}

func (r *writeRun) losePackets() {
	r.Log("lose packets")
	for _, m := range r.machines {
		m.loseNext.Store(true)
	}
	r.oneOf(r.send, r.sendUrgent)
	time.Sleep(time.Duration(100+r.random.IntN(500)) * time.Millisecond)
}

func (r *writeRun) kill() {
	r.Log("kill")
	r.site.restart()
}

func (r *writeRun) freeze() {
	r.Log("freeze")
	r.site.must(r.site.Process.Signal(syscall.SIGSTOP))
	time.Sleep(machineLoss + time.Second)
	r.site.must(r.site.Process.Signal(syscall.SIGCONT))
}

func (r *writeRun) disconnect() {
	r.Log("disconnect")
	r.site.link.Away(true)
}

func (r *writeRun) reconnect() { r.site.link.Away(false) }

func (r *writeRun) cancel() {
	r.Log("cancel")
	for id, w := range r.issued {
		if !w.ended {
			r.api.CancelCommand(r.Context(), w.machine.device(), strconv.Itoa(id), true) // observe sees whether it was in time
		}
	}
	r.observe()
}

// load returns when the agent has read a file. A missing serial port or an unknown key makes each version visible in its problems.
func (r *writeRun) load(permission string, valid bool) {
	r.versions++
	marker := fmt.Sprintf("version%04d", r.versions)
	text := r.config(r.register, permission)
	if valid {
		entry := fmt.Sprintf("\n  - {address: %q, devices: [{device: plant-none, sensors: [{name: s, register: 40001}]}]}\n", filepath.Join(r.site.Data, marker))
		text = strings.Replace(text, "\n", entry, 1)
	} else {
		text += marker + ": 1"
	}
	r.site.must(r.site.Configure(text))
	reload := func() { r.site.must(r.site.Process.Signal(syscall.SIGHUP)) }
	r.oneOf(reload, reload, r.kill)
	r.site.await(func(s devedge.Status) bool { return strings.Contains(strings.Join(s.Problems, " "), marker) })
}

func (r *writeRun) revoke(why string) {
	r.Log(why)
	r.permitted = false
	for _, w := range r.issued {
		w.limit(time.Now(), why)
	}
}

func (r *writeRun) permit() {
	r.Log("permit")
	r.load(writePermission, true)
	r.permitted = true
}

func (r *writeRun) forbid() {
	r.load("", true)
	r.revoke("the permission was removed")
}

func (r *writeRun) breakFile() {
	r.load(writePermission, false)
	r.revoke("the file became invalid")
}

func (r *writeRun) move() {
	r.register = 1 - r.register
	r.permit()
	r.revoke("the register changed")
	r.permitted = true
}

func (r *writeRun) loss() {
	r.losePackets()
	r.send()
}

func (r *writeRun) lossWithFault() {
	r.losePackets()
	r.oneOf(r.kill, r.kill, r.freeze, r.forbid, r.breakFile, r.move)
	r.send()
}

func (r *writeRun) outage() {
	r.disconnect()
	r.send()
	r.oneOf(r.forbid, r.breakFile, r.move)
	r.send()
	r.permit()
}

// forbidden requires a rejection while the permission is still missing.
func (r *writeRun) forbidden() {
	r.oneOf(r.forbid, r.breakFile)
	r.send()
	r.awaitEnds()
}

// remote points the sensors at the other register.
func (r *writeRun) remote() {
	file := filepath.Join(r.TempDir(), "remote.yaml")
	set := func(text string) {
		r.site.must(os.WriteFile(file, []byte(text), 0o600))
		stdoutOf(r.T, r.node, "gateway", "config", "set", "plant", file, "--wait")
	}
	r.oneOf(r.send, r.losePackets)
	set(r.config(1-r.register, ""))
	r.revoke("a remote configuration changed the register")
	r.send()
	set("rollback_timeout: 1s")
	r.permitted = true
}

// restore returns to a backup whose open commands have since been executed or canceled.
func (r *writeRun) restore() {
	backups := newRepository(r.T)
	r.disconnect()
	r.send()
	backups.run(r.T, r.node, "create")
	r.oneOf(r.cancel, r.cancel, r.settle)
	r.Log("restore")
	r.site.must(r.node.Kill())
	restoreInPlace(r.T, r.node, backups)
	stdoutOf(r.T, r.node, "cluster", "resume", "--confirm") // gateways get no settings until then
}

func (r *writeRun) mixture() {
	for range 8 {
		r.oneOf(r.send, r.sendUrgent, r.losePackets)
		r.oneOf(r.kill, r.cancel, r.disconnect, r.reconnect, r.permit, r.forbid, r.breakFile, r.move)
		r.observe()
	}
}

func (r *writeRun) judge() {
	arrivals := map[int]int{}
	for _, m := range r.machines {
		writes := m.received()
		for _, got := range writes {
			arrivals[got.value]++
			w := r.issued[got.value]
			if w.machine != m || w.register != got.register {
				r.Errorf("%s: command %d wrote register %d, want %d of %s", m.device(), got.value, got.register, w.register, w.machine.device())
			}
			if w.until.IsZero() {
				r.Errorf("%s: command %d arrived although %s", m.device(), got.value, w.why)
			} else if late := got.after.Sub(w.until); late > writeSlack {
				r.Errorf("%s: command %d arrived %v after %s", m.device(), got.value, late, w.why)
			}
			if slices.ContainsFunc(writes, func(other machineWrite) bool { return other.value > got.value && other.before.Before(got.after) }) {
				r.Errorf("%s: command %d arrived after a later one", m.device(), got.value)
			}
		}
	}
	for id, w := range r.issued {
		if arrivals[id] > 1 || w.succeeded && arrivals[id] == 0 {
			r.Errorf("%s: command %d arrived %d times; succeeded: %v", w.machine.device(), id, arrivals[id], w.succeeded)
		}
	}
	r.Logf("%d commands, %d written", len(r.issued), len(arrivals))
}
