// Package memorycap drives every route and listener of a node that has little memory.
package memorycap

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	limitMiB = 256
	// crowd is ten times the number of queries that a node admits.
	crowd = 160
	// payloadBytes is just below the limit of a message.
	payloadBytes = 480 << 10
	// holdFor lets the inputs of a crowd accumulate, and ends streams.
	holdFor = 300 * time.Millisecond
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func TestNoRouteOrListenerExceedsTwiceTheMemoryLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("not run with -short")
	}
	addresses := map[string]string{}
	n := testcluster.Start(t, func(o *devcluster.Options) {
		o.Nodes = 1
		o.Shards = 3
		o.Edge = true
		o.Environ = append(o.Environ, fmt.Sprintf("GOMEMLIMIT=%dMiB", limitMiB))
		o.Environ = append(o.Environ, openListeners(t, addresses)...)
	}).Nodes()[0]
	check := func(input string) {
		if peak := peakMiB(t, n); peak > 2*limitMiB {
			t.Errorf("%s: the node has taken %d MiB with a limit of %d", input, peak, limitMiB)
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID), []byte("5"), 0) // resets the peak for the next input
		}
	}
	if status := send(n.URL()+"/api/v1/telemetry", http.MethodPost, bytes.NewReader(readings("d")), ""); status != http.StatusOK {
		t.Fatalf("the first readings got status %d", status)
	}
	for key, drive := range drivers(t, n) {
		together(func(i int) { drive(addresses[key], i) })
		check(key)
	}
	for _, r := range routes(t, n) {
		r.drive(n.URL())
		check(r.method + " " + r.path)
	}
	t.Logf("at most %d MiB", peakMiB(t, n))
}

func together(do func(i int)) {
	var all sync.WaitGroup
	for i := range crowd {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

func peakMiB(t *testing.T, n *devcluster.Node) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID))
	_, rest, found := strings.Cut(string(status), "VmHWM:")
	if err != nil || !found {
		t.Fatalf("the node has ended: %v", err)
	}
	kib, _ := strconv.Atoi(strings.Fields(rest)[0])
	return kib >> 10
}

// readings returns an array of messages that nearly reaches the limit of a payload.
func readings(device string) []byte {
	b := []byte("[")
	for at := time.Now().Unix() - 10_000; len(b) < payloadBytes; at++ {
		b = fmt.Appendf(b, `{"device_id":%q,"timestamp":%d,"sensors":{"temperature":21.5,"humidity":40}},`, device, at)
	}
	b[len(b)-1] = ']'
	return b
}

type route struct {
	method, path string
	body         *struct{}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)

// routes omits the changes without a body, which have no input to buffer and would take the node out of service.
func routes(t *testing.T, n *devcluster.Node) (list []route) {
	response, err := http.Get(n.URL() + "/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var document struct {
		Paths map[string]map[string]struct{ RequestBody *struct{} }
	}
	if err := json.NewDecoder(response.Body).Decode(&document); err != nil {
		t.Fatal(err)
	}
	for path, operations := range document.Paths {
		for method, operation := range operations {
			if method == "get" || operation.RequestBody != nil {
				list = append(list, route{strings.ToUpper(method), pathParameter.ReplaceAllString(path, "d"), operation.RequestBody})
			}
		}
	}
	if len(list) < 200 {
		t.Fatalf("the document has only %d routes", len(list))
	}
	return list
}

// unfinished is the beginning of a body that no route accepts, so every route reads as much of it as it allows.
var unfinished = append([]byte(`{"name":"`), bytes.Repeat([]byte("x"), 4*payloadBytes)...)

var compressed = sync.OnceValue(func() []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(unfinished)
	_ = z.Flush()
	return b.Bytes()
})

func (r route) drive(base string) {
	release := make(chan struct{})
	time.AfterFunc(holdFor, func() { close(release) })
	together(func(i int) {
		switch {
		case r.body == nil:
			send(base+r.path, r.method, nil, "")
		case i%4 == 0:
			send(base+r.path, r.method, io.MultiReader(bytes.NewReader(compressed()), stalled(release)), "gzip")
		default:
			send(base+r.path, r.method, io.MultiReader(bytes.NewReader(unfinished), stalled(release)), "")
		}
	})
}

// stalled is the end of a body, which comes when the channel is closed.
type stalled chan struct{}

func (s stalled) Read([]byte) (int, error) {
	<-s
	return 0, io.EOF
}

var client = http.Client{Timeout: testenv.Timeout, Transport: &http.Transport{MaxIdleConnsPerHost: crowd}}

// send returns 0 if the node closes the connection before it has taken the body.
func send(url, method string, body io.Reader, encoding string) (status int) {
	request, err := http.NewRequest(method, url, body)
	if err != nil {
		return 0
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Content-Encoding", encoding)
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	defer time.AfterFunc(holdFor, func() { _ = response.Body.Close() }).Stop()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}
