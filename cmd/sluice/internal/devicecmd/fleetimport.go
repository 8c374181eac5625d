package devicecmd

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/csv"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	fleetBatchMax = 200
	// fleetPasswordsMax is how many passwords are in a batch: a node is to answer within seconds.
	fleetPasswordsMax = 20
	// fleetAtOnce batches are under way: while some wait for disks, the nodes issue the certificates of others.
	fleetAtOnce = 8
)

// fleetImport registers the devices of a file. Batches are sent side by side, and written down in the order of the file.
type fleetImport struct {
	// Who reads the file has these.
	file         *datafile.Cells
	columns      map[string]int
	makesTokens  bool
	certificates string           // directory for them, "" for none
	first        int64            // line that is done, with all before it
	row          int64            // how many were read
	seen         map[string]int64 // lines of the devices that something is made for

	// Who writes down what was done has these.
	rows            int64 // of the file, 0 if not known
	meter           *progress.Meter
	tokens, refused *csv.Writer
	files           []*os.File
	state           string // file with done, "" for none
	done            fleetDone
	kept            int64 // devices that had a certificate

	unsynced []string // key and certificate files written since the last save
}

// fleetDone is how far an import is.
type fleetDone struct {
	Line                int64
	Registered, Refused int64
	Size                int64  `json:",omitempty"` // of the file
	Makes               string `json:",omitempty"` // what devices are given
}

// open reads how far an earlier import has got, and opens the files that are written.
func (im *fleetImport) open(c *deviceImportCmd) error {
	if c.File == "-" {
		im.state = ""
	} else if b, err := os.ReadFile(im.state); err == nil && !c.Restart {
		if err := json.Unmarshal(b, &im.done); err != nil {
			return fmt.Errorf("%s is corrupt: start over with --restart: %w", im.state, err)
		}
		fmt.Fprintf(output.Stderr, "resuming after line %d\n", im.done.Line)
		if im.done.Size > 0 && (im.done.Size != im.file.Size() || im.done.Makes != c.makes()) {
			return fmt.Errorf("an import of %s was interrupted, and the file, --tokens or --certificates has changed since: start over with --restart", c.File)
		}
	}
	im.first, im.done.Size, im.done.Makes = im.done.Line, im.file.Size(), c.makes()
	im.refused = csv.NewWriter(output.Stderr)
	for _, out := range []struct {
		path string
		to   **csv.Writer
		head []string
	}{{c.Tokens, &im.tokens, []string{"device", "token"}}, {c.Refused, &im.refused, append(slices.Clone(im.file.Names), "line", "reason")}} {
		if out.path == "" {
			continue
		}
		flags := os.O_CREATE | os.O_WRONLY | os.O_APPEND
		if im.done.Line == 0 {
			flags |= os.O_EXCL // nobody's file is overwritten
		}
		f, err := os.OpenFile(out.path, flags, 0o600)
		if err != nil {
			return err
		}
		im.files = append(im.files, f)
		*out.to = csv.NewWriter(f)
		if im.done.Line == 0 {
			output.WriteTexts(*out.to, out.head...)
		}
	}
	return nil
}

func (im *fleetImport) close(whole bool) error {
	errs := []error{im.flush()}
	for _, f := range im.files {
		errs = append(errs, f.Close())
	}
	if whole && im.state != "" {
		if err := os.Remove(im.state); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (im *fleetImport) flush() error {
	for _, w := range []*csv.Writer{im.tokens, im.refused} {
		if w != nil {
			if w.Flush(); w.Error() != nil {
				return w.Error()
			}
		}
	}
	return nil
}

// fleetLine is a line on its way.
type fleetLine struct {
	number  int64
	cells   []string
	ask     v1.Registration
	key     *ecdsa.PrivateKey // of the certificate that is asked for
	has     bool              // a certificate of an earlier import
	refused string            // why; "" if it is not
	answer  v1.Registered
}

// fleetBatch is sent at once.
type fleetBatch struct {
	lines []*fleetLine
	row   int64 // of the last one
	sent  chan error
}

func (im *fleetImport) run(ctx context.Context, cl *client.Client) error {
	g, working := errgroup.WithContext(context.WithoutCancel(ctx)) // who interrupts it still gets what is under way
	batches := make(chan *fleetBatch, fleetAtOnce)
	var ended error // of reading; what is under way is still wanted then
	g.Go(func() error {
		defer close(batches)
		for ended == nil {
			b, err := im.read()
			if len(b.lines) > 0 {
				select {
				case batches <- b:
					go func() { b.sent <- b.send(ctx, working, cl) }()
				case <-working.Done():
					return nil // the other one has the reason
				}
			}
			if ended = err; err == nil && ctx.Err() != nil {
				ended = importer.ErrInterrupted
			}
		}
		return nil
	})
	g.Go(func() error {
		for b := range batches {
			err := <-b.sent
			if err == nil {
				err = im.write(b)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil || errors.Is(ended, io.EOF) {
		return err
	}
	return ended
}

// read takes the lines of the next batch.
func (im *fleetImport) read() (b *fleetBatch, err error) {
	b = &fleetBatch{sent: make(chan error, 1)}
	for passwords := 0; len(b.lines) < fleetBatchMax && passwords < fleetPasswordsMax; {
		number, cells, err := im.file.Next()
		if number == 0 {
			return b, err
		}
		im.row++
		l := &fleetLine{number: number, cells: im.unprotect(cells)}
		if err == nil {
			err = im.prepare(l)
		}
		if err != nil {
			l.refused = err.Error()
		}
		if number <= im.first {
			continue
		}
		if l.ask.Password != "" {
			passwords++
		}
		b.lines, b.row = append(b.lines, l), im.row
	}
	return b, nil
}

// prepare makes a registration of a line.
func (im *fleetImport) prepare(l *fleetLine) (err error) {
	if l.ask, err = im.registration(l.cells); err != nil {
		return err
	}
	r := &l.ask
	if why := httpapi.CheckDeviceID(r.Device); why != "" {
		return fmt.Errorf("invalid device id %q: %s", r.Device, why)
	}
	if r.Fingerprint+r.Certificate+r.Password+r.PasswordHash != "" || !im.makesTokens && im.certificates == "" {
		return nil
	}
	if before := im.seen[r.Device]; before > 0 {
		return fmt.Errorf("%s already appears on line %d", r.Device, before)
	}
	im.seen[r.Device] = l.number
	if r.Token = im.makesTokens; r.Token || l.number <= im.first {
		return nil
	}
	if r.Certificate = im.own(r.Device); r.Certificate != "" {
		l.has = true
		return nil
	}
	l.key, r.Request, err = newRequest()
	return err
}

const (
	// sendTries is how often devices are sent that a shard without a leader has not taken.
	sendTries = 10
	// fleetAnswerMax is how long a node may take for a batch.
	fleetAnswerMax = time.Minute
)

// send registers the devices of a batch. An interruption ends it between two tries.
func (b *fleetBatch) send(interrupted, ctx context.Context, cl *client.Client) error {
	for try := 1; ; try++ {
		var waiting []*fleetLine
		var ask []v1.Registration
		for _, l := range b.lines {
			if l.refused == "" && (try == 1 || l.answer.Error != "" && !l.answer.Invalid) {
				waiting, ask = append(waiting, l), append(ask, l.ask)
			}
		}
		if len(ask) == 0 {
			return nil
		}
		if try > sendTries {
			return fmt.Errorf("line %d: %s", waiting[0].number, waiting[0].answer.Error)
		}
		if try > 1 {
			select {
			case <-interrupted.Done():
				return importer.ErrInterrupted
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(time.Second):
			}
		}
		limited, cancel := context.WithTimeout(ctx, fleetAnswerMax)
		out, err := cl.Register(limited, ask)
		cancel()
		if err == nil && len(out) != len(ask) {
			err = fmt.Errorf("the node returned results for %d of %d devices", len(out), len(ask))
		}
		if err != nil {
			return err
		}
		for i := range out {
			waiting[i].answer = out[i]
		}
	}
}

// write keeps what a batch has brought, and then how far the import is.
func (im *fleetImport) write(b *fleetBatch) error {
	for _, l := range b.lines {
		if l.refused == "" && l.answer.Error != "" {
			l.refused = l.answer.Error
		}
		if l.refused != "" {
			im.refuse(l, l.refused)
			continue
		}
		im.done.Registered++
		if l.has {
			im.kept++
		}
		if l.key != nil {
			if err := im.keep(&l.answer, l.key); err != nil {
				return err
			}
		}
		if l.answer.Token != "" {
			output.WriteTexts(im.tokens, l.answer.Device, l.answer.Token)
		}
	}
	im.meter.Set(b.row, im.rows, output.Count(im.done.Registered)+" devices")
	im.meter.Count(im.done.Registered)
	im.done.Line = b.lines[len(b.lines)-1].number
	return im.save()
}

// newRequest makes a key, and asks for its certificate. The key never leaves this machine.
func newRequest() (key *ecdsa.PrivateKey, request string, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, "", err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return key, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), err
}

// own is the certificate that an earlier import has made for a device, "" if there is none that it could use.
func (im *fleetImport) own(device string) string {
	path := filepath.Join(im.certificates, device) // an id has no slash
	pair, err := tls.LoadX509KeyPair(path+".pem", path+".key")
	if err != nil || time.Now().After(pair.Leaf.NotAfter) {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Leaf.Raw}))
}

// keep writes the certificate and the key of a device.
func (im *fleetImport) keep(x *v1.Registered, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	path := filepath.Join(im.certificates, x.Device)
	im.unsynced = append(im.unsynced, path+".key", path+".pem")
	return errors.Join(os.WriteFile(path+".key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600), os.WriteFile(path+".pem", []byte(x.Issued), 0o600))
}

func (im *fleetImport) refuse(l *fleetLine, why string) {
	im.done.Refused++
	missing := make([]string, max(0, len(im.file.Names)-len(l.cells))) // line and reason stay in their columns
	output.WriteTexts(im.refused, slices.Concat(l.cells, missing, []string{fmt.Sprint(l.number), why})...)
}

// save notes how far the import is, behind what it has written.
func (im *fleetImport) save() error {
	if err := errors.Join(im.flush(), im.syncKeys()); err != nil || im.state == "" {
		return err
	}
	for _, f := range im.files { // the saved position must not get ahead of the tokens on disk
		if err := f.Sync(); err != nil {
			return err
		}
	}
	b, err := json.Marshal(im.done)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(im.state, b, 0o600)
}

// syncKeys makes the new keys and certificates durable, because a resumed import does not create them again.
func (im *fleetImport) syncKeys() error {
	if len(im.unsynced) == 0 {
		return nil
	}
	var group errgroup.Group
	group.SetLimit(32) // concurrent fsyncs share journal commits
	for _, path := range append(im.unsynced, im.certificates) {
		group.Go(func() error {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			return errors.Join(f.Sync(), f.Close())
		})
	}
	im.unsynced = nil
	return group.Wait()
}
