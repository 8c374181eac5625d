package ageing

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/testing/simcluster"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// lifeDays is the time after which a device is replaced by one with another ID.
	lifeDays = 91
	// One device in certifiedShare has a certificate for certificateDays, and gets the next one after renewalDays.
	certifiedShare  = 5
	certificateDays = 60
	renewalDays     = 42
	// readingsPerDay messages come from each device.
	readingsPerDay = 4
)

// fleet is the devices and programs that use a site. Its behaviour is a function of the day.
type fleet struct {
	*site
	size  int
	began time.Time
	sent  int // the days before this one are acknowledged
}

// id is the device in a place on a day.
func (f *fleet) id(place, today int) string {
	return fmt.Sprintf("meter-%04d-%d", place, (today+place*lifeDays/f.size)/lifeDays)
}

func (f *fleet) timeOf(today, reading int) time.Time {
	return f.began.Add(time.Duration(today)*day + time.Duration(reading)*day/readingsPerDay)
}

func levelOf(place, today, reading int) int { return 100 + (place*7+today*3+reading)%11 }

func batchOf(today int) string { return fmt.Sprintf("batch-%04d", today) }

// live does everything that is due on the days before today.
func (f *fleet) live(today int) {
	from := f.sent
	for ; f.sent < today; f.sent++ {
		f.report(f.sent)
		f.createTokens(f.sent)
	}
	f.abandon(fmt.Sprintf("viewer-%08x", uint32(today)*2654435761), "devices/+/telemetry")
	f.manageCertificates(from, today)
	f.retainResults(from, today)
	for range 5 {
		f.dial("flapping", true).Close()
	}
	for week := from / 7; week < today/7; week++ {
		f.runJob(week, today-1)
	}
}

func (f *fleet) report(today int) {
	var lines []string
	for reading := range readingsPerDay {
		at := f.timeOf(today, reading)
		for place := range f.size {
			lines = append(lines, message(f.id(place, today), at, fmt.Sprintf(`"level":%d,"batch":%q`, levelOf(place, today, reading), batchOf(today))))
		}
		// These are never replaced. The line also renames a sensor every month.
		lines = append(lines,
			message("line", at, fmt.Sprintf(`"batch":%q,"speed":%d,"total_%d":%d`, batchOf(today), 10+reading, today/30, reading)),
			message("tracker", at, fmt.Sprintf(`"position":"48.%04d,11.%d"`, today, reading)))
		lines = append(lines, message("wrong-clock", at.AddDate(10, 0, 0), `"level":1`))
	}
	f.publish(lines...)
}

// createTokens is a pipeline that never revokes its tokens. There are more of them than the cluster's limit.
func (f *fleet) createTokens(today int) {
	for run := range 2 {
		f.ok(f.Nodes()[0].Ask(func(ctx context.Context, cl *client.Client) error {
			_, err := cl.CreateToken(ctx, v1.TokenRequest{Name: fmt.Sprintf("ci-%d-%d", today, run), Role: rbac.Operator, Expires: "1h"})
			return err
		}))
	}
}

// manageCertificates renews certificates, and deletes the certified devices that were replaced: they never leave by themselves.
func (f *fleet) manageCertificates(from, today int) {
	var due []v1.Registration
	for place := 0; place < f.size; place += certifiedShare {
		id, old := f.id(place, today), f.id(place, from)
		if old != id {
			f.ask("delete a device", func(ctx context.Context, cl *client.Client) error {
				if err := cl.DeleteDevice(ctx, old); !errors.Is(err, v1.ErrNotFound) {
					return err
				}
				return nil
			})
		}
		if from == 0 || old != id || (from+place)/renewalDays != (today+place)/renewalDays {
			due = append(due, v1.Registration{Device: id, Certificate: f.certificate(id)})
		}
	}
	if len(due) == 0 {
		return
	}
	f.ask("register certificates", func(ctx context.Context, cl *client.Client) error {
		results, err := cl.Register(ctx, due)
		if i := slices.IndexFunc(results, func(r v1.Registered) bool { return r.Error != "" }); i >= 0 {
			return errors.New(results[i].Error)
		}
		return err
	})
}

func (f *fleet) certificate(id string) string {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	f.ok(err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: id}, NotBefore: time.Now(), NotAfter: time.Now().Add(certificateDays * day)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	f.ok(err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// retainResults is a device that retains each result under a topic of its own. Its telemetry fills the abandoned queues.
func (f *fleet) retainResults(from, today int) {
	for ; from < today; from++ {
		id := f.id(1, from)
		c := f.dial(id, true)
		packets := []simcluster.Packet{
			{Topic: fmt.Sprintf("devices/%s/results/%d", id, from), Payload: "ok", Retain: true},
			{Topic: "devices/" + id + "/telemetry", Payload: message(id, f.timeOf(from, readingsPerDay-1), `"tests":1`)},
		}
		for i, p := range packets {
			p.QoS = 1
			p.ID = uint16(i + 1)
			f.ok(c.Publish(p))
			_, err := c.Await(simcluster.Puback, time.Minute)
			f.ok(err)
		}
		c.Disconnect()
	}
}

// runJob targets all devices, including the replaced ones. One in ten of those in service carries it out.
func (f *fleet) runJob(week, today int) {
	id := fmt.Sprintf("weekly-%03d", week)
	f.ask("create a job", func(ctx context.Context, cl *client.Client) error {
		_, err := cl.CreateJob(ctx, jobspec.Spec{ID: id, Targets: targetspec.Set{Where: `id like "meter-*"`}, Document: []byte(`{"operation":"upload-logs"}`)})
		return err
	})
	var all errgroup.Group
	all.SetLimit(32)
	for place := 2; place < f.size; place += 10 {
		all.Go(func() error {
			_, err := f.request(http.MethodPost, "/things/"+f.id(place, today)+"/jobs/"+id, `{"status":"SUCCEEDED"}`)
			return err
		})
	}
	f.ok(all.Wait())
}

// checkValues compares the store with everything that was acknowledged within the retention.
func (f *fleet) checkValues() {
	first := f.sent - int(retention/day) + 1
	levels, batches := map[string][]string{}, map[string][]string{}
	var positions []string
	for today := first; today < f.sent; today++ {
		for reading := range readingsPerDay {
			at := f.timeOf(today, reading).Unix()
			for place := range f.size {
				id := f.id(place, today)
				levels[id] = append(levels[id], fmt.Sprint(at, " ", levelOf(place, today, reading)))
				batches[id] = append(batches[id], fmt.Sprint(at, " ", batchOf(today)))
			}
			batches["line"] = append(batches["line"], fmt.Sprint(at, " ", batchOf(today)))
			positions = append(positions, fmt.Sprintf("%d 48.%04d,11.%d", at, today, reading))
		}
	}
	for id, want := range levels {
		f.checkSeries(id, "level", first, want)
	}
	for id, want := range batches {
		f.checkSeries(id, "batch", first, want)
	}
	f.checkSeries("tracker", "position", first, positions)
}

func (f *fleet) checkSeries(id, sensor string, firstDay int, want []string) {
	var got []string
	f.ask("query "+id, func(ctx context.Context, cl *client.Client) error {
		got = nil
		for r, err := range cl.Readings(ctx, client.ReadingsQuery{Device: id, Sensor: sensor, From: f.timeOf(firstDay, 0), Include: telemetry.QualityText}) {
			if err != nil {
				return err
			}
			value := fmt.Sprint(float64(r.Value))
			if r.Text != nil {
				value = *r.Text
			}
			got = append(got, fmt.Sprint(r.Time.Time().Unix(), " ", value))
		}
		return nil
	})
	if !slices.Equal(got, want) {
		f.t.Fatalf("on day %d, %s of %s has the values\n%q, want\n%q", f.sent, sensor, id, got, want)
	}
}
