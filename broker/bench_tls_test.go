package broker

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// startMosquitto runs the broker that most people compare with.
func startMosquitto(b *testing.B, a *tlstest.Authority) *server {
	b.Helper()
	a.Issue("localhost", 3, "")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	addr := l.Addr().String()
	_, port, _ := net.SplitHostPort(addr)
	_ = l.Close()
	conf := fmt.Sprintf("user root\nlistener %s 127.0.0.1\nallow_anonymous true\ncafile %s\ncertfile %s\nkeyfile %s\nrequire_certificate true\nlog_type none\n",
		port, a.Path("ca.pem"), a.Path("localhost.pem"), a.Path("localhost.key"))
	file := b.TempDir() + "/mosquitto.conf"
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		b.Fatal(err)
	}
	path, err := exec.LookPath("mosquitto")
	if err != nil {
		path = "/usr/sbin/mosquitto"
	}
	cmd := exec.Command(path, "-c", file)
	if err := cmd.Start(); err != nil {
		testenv.Missing(b, "mosquitto is not installed: %v", err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
	})
	eventually(b, "mosquitto listens", func() bool {
		nc, err := net.Dial("tcp", addr)
		return err == nil && nc.Close() == nil
	})
	return &server{addr: addr, pid: cmd.Process.Pid}
}

// BenchmarkTLSConnect is what it costs a server when a device with a certificate connects, with a whole handshake and with
// a session that it resumes, up to the CONNACK. An op is one connection.
func BenchmarkTLSConnect(b *testing.B) {
	a := tlstest.New(b)
	a.Issue("device", 2, "")
	for _, version := range []uint16{tls.VersionTLS13, tls.VersionTLS12} {
		for _, again := range []string{"whole", "resumed"} {
			for _, kind := range []string{"mtls", "mosquitto"} {
				b.Run(fmt.Sprintf("%s/%s/%s", tls.VersionName(version)[4:], again, map[string]string{"mtls": "sluice"}[kind]+map[bool]string{true: kind}[kind == "mosquitto"]), func(b *testing.B) {
					var s *server
					if kind == "mosquitto" {
						s = startMosquitto(b, a)
					} else {
						s = startServer(b, kind)
					}
					connectAgain(b, s, a.Client("device"), version, again == "resumed")
				})
			}
		}
	}
}

func connectAgain(b *testing.B, s *server, conf *tls.Config, version uint16, resume bool) {
	conf.InsecureSkipVerify, conf.MinVersion, conf.MaxVersion = true, version, version
	var next, resumed atomic.Int64
	var wg sync.WaitGroup
	began := make(chan struct{})
	const workers = 8
	ready := sync.WaitGroup{}
	ready.Add(workers)
	for w := range workers {
		wg.Go(func() {
			conf := conf.Clone()
			if resume {
				conf.ClientSessionCache = tls.NewLRUClientSessionCache(1)
				if _, err := connectTLS(s.addr, w, conf); err != nil {
					b.Error(err)
				}
			}
			ready.Done()
			<-began
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				again, err := connectTLS(s.addr, int(i), conf)
				if err != nil {
					b.Error(err)
					return
				}
				if again {
					resumed.Add(1)
				}
			}
		})
	}
	ready.Wait()
	cpu := cpuOf(b, s.pid)
	b.ResetTimer()
	close(began)
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "connects/s")
	b.ReportMetric((cpuOf(b, s.pid)-cpu)*1e6/float64(b.N), "server-us/connect")
	b.ReportMetric(100*float64(resumed.Load())/float64(b.N), "%resumed")
	b.ReportMetric(0, "ns/op")
}

// connectTLS connects a device until it has its CONNACK.
func connectTLS(addr string, i int, conf *tls.Config) (resumed bool, err error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%200))}} // ports of one address run short
	socket, err := d.Dial("tcp", addr)
	if err != nil {
		return false, err
	}
	nc := tls.Client(socket, conf)
	defer nc.Close()
	if _, err := nc.Write(connectPacket(4, fmt.Sprintf("device-%d", i%1000), connectOptions{})); err != nil {
		return false, err
	}
	_, err = io.ReadFull(nc, make([]byte, 4))
	return nc.ConnectionState().DidResume, err
}

// BenchmarkAcknowledgementsBesideHandshakes is how long a connected device waits for a PUBACK while others connect, each
// with a whole handshake, from a process of their own. An op is one publish.
func BenchmarkAcknowledgementsBesideHandshakes(b *testing.B) {
	for _, others := range []bool{false, true} {
		b.Run(map[bool]string{false: "alone", true: "with-others"}[others], func(b *testing.B) {
			s := startServer(b, "tls")
			devices := &server{}
			if others {
				devices = startServer(b, "devices of "+s.addr)
			}
			nc, err := tls.Dial("tcp", s.addr, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				b.Fatal(err)
			}
			defer nc.Close()
			if _, err := nc.Write(connectPacket(4, "publisher", connectOptions{})); err != nil {
				b.Fatal(err)
			}
			if _, err := io.ReadFull(nc, make([]byte, 4)); err != nil {
				b.Fatal(err)
			}
			count := func() (connects uint64) {
				if others {
					connects, _ = devices.memory(b)
				}
				return connects
			}
			c, took, before := &client{v: 4}, []time.Duration{}, count()
			b.ResetTimer()
			for i := range b.N {
				sent := time.Now()
				if _, err := nc.Write(c.encode(pub{topic: "devices/publisher/telemetry", payload: "{}", qos: 1, id: uint16(i%65535 + 1)})); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(nc, make([]byte, 4)); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(sent))
				time.Sleep(5 * time.Millisecond)
			}
			b.StopTimer()
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "ms-p50")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "ms-p99")
			b.ReportMetric(float64(count()-before)/b.Elapsed().Seconds(), "connects/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// connectForEver is a process of devices that connect and leave, 256 at a time. To each line of its standard input it
// says how many have connected.
func connectForEver(addr string) error {
	var connects atomic.Int64
	for w := range 256 {
		go func() {
			for i := w; ; i++ {
				if _, err := connectTLS(addr, i, &tls.Config{InsecureSkipVerify: true}); err == nil {
					connects.Add(1)
				}
			}
		}()
	}
	if _, err := fmt.Println(addr); err != nil {
		return err
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if _, err := fmt.Println(connects.Load(), 0); err != nil {
			return err
		}
	}
	return nil
}
