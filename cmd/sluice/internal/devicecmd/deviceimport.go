package devicecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/userfile"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/lib/passhash"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
)

type deviceImportCmd struct {
	connect.APIFlags
	File         string `arg:"" help:"CSV file with a header line, Mosquitto password file, or EMQX's users; - for standard input."`
	Tokens       string `placeholder:"FILE" xor:"makes" help:"Generate a token for each device without a credential, and write the tokens to this new CSV file."`
	Certificates string `placeholder:"DIR" xor:"makes" help:"Issue a certificate for each device without a credential, and write ID.pem and ID.key to this directory."`
	Refused      string `placeholder:"FILE" help:"Write rejected lines and the reasons to this CSV file; default: print them."`
	Encoding     string `placeholder:"NAME" help:"Text encoding of a CSV file, such as windows-1252; default: that of a byte order mark, or UTF-8."`
	Restart      bool   `help:"Start from the first line instead of resuming an earlier import."`
	userFlags
}

// Help is shown with --help.
func (deviceImportCmd) Help() string {
	return `Columns are identified by name:

  device       device, device_id, thing, thing_name, client_id, id or name
  fingerprint  or certificate_id, certificate_sha256: SHA-256 of the certificate
  certificate  the certificate (PEM), or the path to it
  password     a password; hashing each takes a node about 50 ms
               (password_hash instead takes a $6$, $7$ or bcrypt hash)
  expires      a date (2027-12-31) or a time (RFC 3339)
  note         free text

Run the command again to resume an interrupted import. If lines are rejected, the others are
still imported and the exit code is 1.

If DIR already contains a device's certificate and key, they are kept and registered again.

The users of Mosquitto and EMQX keep their passwords, and may share a user name or have random
client IDs. All are checked before the first is imported; see docs/guides/migrate.md.

  sluice device import /etc/mosquitto/passwd --dry-run
  sluice device import emqx-export.tar.gz --hash sha256 --salt-position suffix
  aws iot list-thing-principals ...   # lists certificate ids; see docs/guides/aws-iot.md
  sluice device import fleet.csv
  sluice device import fleet.csv --certificates certs    # issues a certificate per device`
}

// fleetColumns are the names of each column, in lower case and without _ and -. Of several in a file the first one here counts.
var fleetColumns = map[string][]string{
	"device":      {"device", "deviceid", "thing", "thingname", "clientid", "id", "name"},
	"fingerprint": {"fingerprint", "certificateid", "certificatesha256", "sha256"},
	"certificate": {"certificate", "certificatepem", "pem"},
	"password":    {"password"},
	"hash":        {"passwordhash"},
	"expires":     {"expires"},
	"note":        {"note"},
}

// makes says what devices are given.
func (c *deviceImportCmd) makes() string {
	switch {
	case c.Tokens != "":
		return "tokens"
	case c.Certificates != "":
		return "certificates"
	}
	return ""
}

// Run implements kong.
func (c *deviceImportCmd) Run(ctx context.Context) error {
	stdin := bufio.NewReaderSize(os.Stdin, detectBytes)
	format, users, err := readUsers(c.File, stdin)
	if err != nil {
		return err
	}
	if format != userfile.Other {
		return c.importUsers(ctx, format, users)
	}
	if c.userFlags != (userFlags{}) {
		return fmt.Errorf("%s is not a file of Mosquitto or EMQX, so --dry-run, --leave-out and the hash flags do not apply", c.File)
	}
	file, err := datafile.OpenCells(c.File, stdin, c.Encoding)
	if err != nil {
		return err
	}
	defer file.Close()
	im := &fleetImport{file: file, state: c.File + ".sluice-devices", makesTokens: c.Tokens != "", certificates: c.Certificates, seen: map[string]int64{}}
	if err := im.findColumns(c.File); err != nil {
		return err
	}
	if c.File != "-" {
		if im.rows, err = countRows(c.File, c.Encoding); err != nil {
			return err
		}
	}
	if c.Certificates != "" {
		if err := os.MkdirAll(c.Certificates, 0o700); err != nil {
			return err
		}
	}
	if err := im.open(c); err != nil {
		return err
	}
	im.meter = progress.StartLong("importing devices", nil)
	err = c.With(func(cl *client.Client) error { return im.run(ctx, cl) })
	im.meter.Stop()
	fmt.Fprintf(output.Stdout, "%d devices registered, %d lines rejected\n", im.done.Registered, im.done.Refused)
	if im.kept > 0 {
		fmt.Fprintf(output.Stdout, "%d of them kept their existing certificate in %s\n", im.kept, c.Certificates)
	}
	err = errors.Join(err, im.close(err == nil))
	switch {
	case err != nil && im.state != "":
		return fmt.Errorf("%w: run the same command again to resume after line %d", err, im.done.Line)
	case err == nil && im.done.Refused > 0:
		return errors.New("some lines were rejected: correct them and import them separately")
	}
	return err
}

// detectBytes of a file decide its format.
const detectBytes = 64 << 10

// readUsers returns the content of a file from another broker. It consumes nothing of any other input.
func readUsers(path string, stdin *bufio.Reader) (userfile.Format, []byte, error) {
	in := stdin
	if path != "-" {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			return userfile.Other, nil, nil // the CSV reader reports the cause
		}
		file, err := os.Open(path)
		if err != nil {
			return userfile.Other, nil, err
		}
		defer file.Close()
		in = bufio.NewReaderSize(file, detectBytes)
	}
	head, _ := in.Peek(detectBytes) // the next read repeats an error
	format := userfile.Detect(head)
	if format == userfile.Other {
		return format, nil, nil
	}
	data, err := io.ReadAll(in)
	return format, data, err
}

// headingWithin is how many rows may stand above the heading: a title, the date of an export.
const headingWithin = 10

func (im *fleetImport) findColumns(path string) error {
	im.columns = map[string]int{}
	first, names := im.file.Names, columnNames(im.file.Names)
	for range headingWithin {
		if slices.ContainsFunc(fleetColumns["device"], func(name string) bool { return slices.Contains(names, name) }) {
			break
		}
		line, cells, _ := im.file.Next()
		if line == 0 {
			break
		}
		im.file.Names, names = cells, columnNames(cells)
	}
	unused := slices.Clone(im.file.Names)
	for column, known := range fleetColumns {
		for _, name := range known {
			if i := slices.Index(names, name); i >= 0 {
				im.columns[column], unused[i] = i, ""
				break
			}
		}
	}
	has := func(column string) bool { _, ok := im.columns[column]; return ok }
	if !has("device") {
		return fmt.Errorf("%s has no device column (%s): name the column device", path, output.Printable(strings.Join(first, ", ")))
	}
	if !has("fingerprint") && !has("certificate") && !has("password") && !has("hash") && !im.makesTokens && im.certificates == "" {
		return fmt.Errorf("%s contains no credentials: generate them with --certificates DIR or --tokens FILE", path)
	}
	if unused = slices.DeleteFunc(unused, func(name string) bool { return name == "" }); len(unused) > 0 {
		fmt.Fprintf(output.Stderr, "ignored columns: %s\n", output.Printable(strings.Join(unused, ", ")))
	}
	return nil
}

func columnNames(cells []string) []string {
	names := make([]string, len(cells))
	for i, name := range cells {
		names[i] = strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToLower(name))
	}
	return names
}

// countRows reads a file once for the sake of the progress: 100,000 devices take some 50 ms.
func countRows(path, encoding string) (n int64, err error) {
	file, err := datafile.OpenCells(path, nil, encoding)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	for {
		if line, _, _ := file.Next(); line == 0 {
			return n, nil // what is wrong there is told when it is its turn
		}
		n++
	}
}

// endLayouts are those that spreadsheets write and that have one meaning. 01/02/2027 has two.
var endLayouts = []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", time.DateOnly, time.DateTime, "2006-01-02 15:04", "2006/1/2", "2.1.2006", "2 Jan 2006", "2-Jan-2006"}

func parseEnd(text string) (time.Time, error) {
	for _, layout := range endLayouts {
		if end, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return end, nil
		}
	}
	return time.Time{}, fmt.Errorf("expires %q is neither a date (2027-12-31) nor a time (RFC 3339)", text)
}

// unprotect removes the apostrophes that output.WriteTexts adds. A password may begin like that by itself, so it is
// changed only in a file from --refused.
func (im *fleetImport) unprotect(cells []string) []string {
	password, has := im.columns["password"]
	refused := slices.Contains(im.file.Names, "line") && slices.Contains(im.file.Names, "reason")
	for i := range cells {
		if refused || !has || i != password {
			cells[i] = spreadsheet.Unprotect(cells[i])
		}
	}
	return cells
}

// registration reads a line.
func (im *fleetImport) registration(cells []string) (r v1.Registration, err error) {
	cell := func(column string) string {
		if i, ok := im.columns[column]; ok && i < len(cells) {
			return cells[i]
		}
		return ""
	}
	r = v1.Registration{Device: cell("device"), Fingerprint: cell("fingerprint"), Certificate: cell("certificate"), Password: cell("password"), Note: cell("note")}
	r.PasswordHash = cell("hash")
	if _, err := passhash.Parse(r.Password); err == nil {
		return r, errors.New("the password is a hash: name the column password_hash")
	}
	if r.Certificate != "" && !strings.Contains(r.Certificate, "-----BEGIN") {
		if r.Certificate, err = flagvalue.ReadText(r.Certificate); err != nil {
			return r, err
		}
	}
	if text := cell("expires"); text != "" {
		end, err := parseEnd(text)
		if err != nil {
			return r, err
		}
		at := v1.Time(end.UnixMicro())
		r.Expires = &at
	}
	return r, nil
}
