package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// fleetOf registers devices with one certificate, and returns a client of the first node.
func fleetOf(b *testing.B, c *devcluster.Cluster, conf *tls.Config, devices int) *client.Client {
	b.Helper()
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(cl.Close)
	shown := credentials.OfCertificate(conf.Certificates[0].Certificate[0])
	var list []v1.Registration
	for i := range devices {
		list = append(list, v1.Registration{Device: fmt.Sprintf("lamp-%d", i), Fingerprint: shown.Digest.String()})
	}
	for part := range slices.Chunk(list, v1.RegistrationsMax) {
		out, err := cl.Register(b.Context(), part)
		if err != nil || out[0].Error != "" {
			b.Fatal(out, err)
		}
	}
	return cl
}

// connect opens a connection and returns when the client is let in.
func connect(port, id string, conf *tls.Config) (*tls.Conn, error) {
	dialed, err := tcp.DialTLS(context.Background(), nil, "127.0.0.1:"+port, conf)
	if err != nil {
		return nil, err
	}
	nc := dialed.(*tls.Conn)
	packet := append([]byte{0x10, byte(12 + len(id)), 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 60, 0, byte(len(id))}, id...)
	answer := make([]byte, 4)
	if _, err = nc.Write(packet); err == nil {
		_, err = io.ReadFull(nc, answer)
	}
	if err == nil && answer[3] != 0 {
		err = fmt.Errorf("%s is refused with %d", id, answer[3])
	}
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return nc, nil
}

// framesBetween counts what all nodes have sent each other.
func framesBetween(b *testing.B, c *devcluster.Cluster) (sum float64) {
	b.Helper()
	for _, n := range c.Nodes() {
		cl, err := n.Client()
		if err != nil {
			b.Fatal(err)
		}
		m, err := devcluster.Metrics(b.Context(), cl)
		cl.Close()
		if err != nil {
			b.Fatal(err)
		}
		sum += m["sluice_mux_frames_sent_total"]
	}
	return sum
}

// BenchmarkConnect measures clients that connect over TLS to one node of three, without credentials and with certificates.
func BenchmarkConnect(b *testing.B) {
	ca, aws := tlstest.New(b), tlstest.New(b)
	c, ports := secured(b, ca)
	aws.Issue("lamp", 5, "")
	conf := ca.Client("")
	conf.Certificates = aws.Client("lamp").Certificates
	cl := fleetOf(b, c, conf, 2000)
	for _, mode := range []string{"off", "required"} {
		if _, err := cl.SetDeviceLogins(b.Context(), mode, true); err != nil {
			b.Fatal(err)
		}
		time.Sleep(time.Second) // until all nodes have it
		b.Run(mode, func(b *testing.B) {
			var next atomic.Int64
			var running sync.WaitGroup
			sent := framesBetween(b, c)
			began := time.Now()
			for range 32 {
				running.Go(func() {
					for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
						nc, err := connect(ports[0], fmt.Sprintf("lamp-%d", i%2000), conf)
						if err != nil {
							b.Error(err)
							return
						}
						_ = nc.Close()
					}
				})
			}
			running.Wait()
			b.ReportMetric(float64(b.N)/time.Since(began).Seconds(), "connects/s")
			b.ReportMetric((framesBetween(b, c)-sent)/float64(b.N), "frames/connect")
		})
	}
}

// BenchmarkRevoke measures how long a device stays connected to one of three nodes whose certificate is revoked, or that
// is disabled, through the first one.
func BenchmarkRevoke(b *testing.B) {
	ca, aws := tlstest.New(b), tlstest.New(b)
	c, ports := secured(b, ca)
	aws.Issue("lamp", 5, "")
	conf := ca.Client("")
	conf.Certificates = aws.Client("lamp").Certificates
	shown := credentials.OfCertificate(conf.Certificates[0].Certificate[0]).Digest.String()
	const devices = 1000
	cl := fleetOf(b, c, conf, 2*devices)
	if _, err := cl.SetDeviceLogins(b.Context(), "required", true); err != nil {
		b.Fatal(err)
	}
	time.Sleep(time.Second) // until all nodes have it
	next := 0
	for name, end := range map[string]func(string) error{
		"certificate": func(id string) error { return cl.Revoke(b.Context(), id, shown) },
		"device": func(id string) error {
			_, err := cl.SetState(b.Context(), v1.StateRequest{State: "suspended"}, id)
			return err
		},
	} {
		b.Run(name, func(b *testing.B) {
			var took []time.Duration
			for i := range b.N {
				id := fmt.Sprintf("lamp-%d", next)
				next++
				nc, err := connect(ports[i%len(ports)], id, conf)
				if err != nil {
					b.Fatal(err)
				}
				began := time.Now()
				if err := end(id); err != nil {
					b.Fatal(err)
				}
				_ = nc.SetReadDeadline(time.Now().Add(10 * time.Second))
				if _, err := nc.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) { // else it ends with the connection
					b.Fatalf("%s is still connected", id)
				}
				took = append(took, time.Since(began))
				_ = nc.Close()
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Milliseconds()), "ms-p50")
			b.ReportMetric(float64(took[len(took)*99/100].Milliseconds()), "ms-p99")
			b.ReportMetric(0, "ns/op")
		})
	}
}
