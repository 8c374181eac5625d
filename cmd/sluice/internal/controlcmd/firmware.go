package controlcmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/firmware"
)

// FirmwareCmd is the command "sluice firmware".
type FirmwareCmd struct {
	Key      firmwareKeyCmd      `cmd:"" help:"Create and trust firmware signing keys."`
	Sign     firmwareSignCmd     `cmd:"" help:"Sign a file offline and print the signature."`
	Upload   firmwareUploadCmd   `cmd:"" role:"operator" help:"Sign a file and upload it as a firmware version for a model."`
	List     firmwareListCmd     `cmd:"" role:"viewer" help:"List firmware versions and the nodes that store them."`
	Show     firmwareShowCmd     `cmd:"" role:"viewer" help:"Show one version, with a download link."`
	Download firmwareDownloadCmd `cmd:"" role:"viewer" help:"Download a version and verify its hash."`
	Delete   firmwareDeleteCmd   `cmd:"" role:"operator" help:"Delete a version that no rollout needs."`
	Rollout  rolloutCmd          `cmd:"" help:"Manage staged OTA rollouts with telemetry monitoring and rollback."`
}

// firmwareName is the arguments that name an artefact.
type firmwareName struct {
	Model   string `arg:"" help:"Device model."`
	Version string `arg:"" help:"Version, as devices report it."`
}

// firmwareFile is a file that is to be signed.
type firmwareFile struct {
	firmwareName
	File string `arg:"" help:"Firmware image."`
}

// open returns the file at its beginning, and what a signature says of it.
func (c *firmwareFile) open() (*os.File, manifest.Manifest, error) {
	m := manifest.Manifest{Model: c.Model, Version: c.Version}
	f, err := os.Open(c.File)
	if err != nil {
		return nil, m, err
	}
	hash := sha256.New()
	if m.Size, err = io.Copy(hash, f); err == nil {
		m.SHA256 = hex.EncodeToString(hash.Sum(nil))
		_, err = f.Seek(0, io.SeekStart)
	}
	if err = cmp.Or(err, m.Check()); err != nil {
		return nil, m, errors.Join(err, f.Close())
	}
	return f, m, nil
}

func signFirmware(m manifest.Manifest, keyFile string) ([]byte, error) {
	text, err := flagvalue.ReadAll(keyFile)
	if err != nil {
		return nil, err
	}
	key, err := firmware.ParsePrivateKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keyFile, err)
	}
	return m.Sign(key), nil
}

type firmwareSignCmd struct {
	firmwareFile
	Key string `required:"" placeholder:"FILE" help:"Private key (ed25519, PEM); - is standard input."`
}

// Run implements kong.
func (c *firmwareSignCmd) Run() error {
	f, m, err := c.open()
	if err != nil {
		return err
	}
	defer f.Close()
	signature, err := signFirmware(m, c.Key)
	if err == nil {
		fmt.Fprintln(output.Stdout, base64.StdEncoding.EncodeToString(signature))
	}
	return err
}

type firmwareUploadCmd struct {
	connect.APIFlags
	firmwareFile
	SignWith  string `name:"key" xor:"signature" required:"" placeholder:"FILE" help:"Private key (ed25519, PEM), which stays on this machine; - is standard input."`
	Signature string `xor:"signature" required:"" placeholder:"BASE64" help:"Signature from sluice firmware sign, instead of a key."`
	Name      string `help:"File name that devices see; default: the name of the uploaded file."`
	Stream    string `help:"MQTT stream name, for job documents that already refer to one."`
	Document  string `placeholder:"FILE" help:"Custom job document for rollouts of this firmware."`
	JSON      bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareUploadCmd) Run(ctx context.Context) error {
	f, m, err := c.open()
	if err != nil {
		return err
	}
	defer f.Close()
	a := manifest.Artefact{Manifest: m, File: cmp.Or(c.Name, filepath.Base(c.File)), Stream: c.Stream}
	if c.SignWith != "" {
		a.Signature, err = signFirmware(m, c.SignWith)
	} else if a.Signature, err = base64.StdEncoding.DecodeString(c.Signature); err != nil {
		err = fmt.Errorf("--signature is not base64: %w", err)
	}
	if err == nil && c.Document != "" {
		var text []byte
		text, err = flagvalue.ReadAll(c.Document)
		a.Document = string(text)
	}
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		p := progress.Start(c.JSON, "uploading")
		stored, err := cl.UploadFirmware(ctx, a, io.TeeReader(f, p.Bytes(a.Size)))
		p.Stop()
		if err != nil {
			return err
		}
		return showFirmware(&stored, c.JSON)
	})
}

func firmwarePlace(a *v1.FirmwareArtefact) string {
	if a.Bucket {
		return "bucket"
	}
	return cmp.Or(strings.Join(a.Nodes, ","), "NOWHERE")
}

func firmwareSigner(a *v1.FirmwareArtefact) string { return cmp.Or(a.Key, "NOT TRUSTED") }

func showFirmware(a *v1.FirmwareArtefact, asJSON bool) error {
	if asJSON {
		return output.JSON(output.Stdout, a)
	}
	for _, line := range [][2]string{
		{"model", a.Model}, {"version", a.Version}, {"file", a.File}, {"size", fmt.Sprintf("%d bytes", a.Size)}, {"sha256", a.SHA256},
		{"signature", base64.StdEncoding.EncodeToString(a.Signature)}, {"signed by", firmwareSigner(a)}, {"kept by", firmwarePlace(a)},
		{"uploaded", a.Uploaded.Format(time.RFC3339)}, {"stream", a.Stream}, {"url", a.URL},
	} {
		fmt.Fprintf(output.Stdout, "%-10s %s\n", line[0], line[1])
	}
	return nil
}

type firmwareListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.FirmwareList(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "MODEL", "VERSION", ">SIZE", "SHA256", "SIGNED BY", "KEPT BY", "UPLOADED")
		for i := range list {
			a := &list[i]
			t.Row(a.Model, a.Version, output.Size(a.Size), fmt.Sprintf("%.12s", a.SHA256), firmwareSigner(a), firmwarePlace(a), a.Uploaded.Format(time.RFC3339))
		}
		return t.Flush()
	})
}

type firmwareShowCmd struct {
	connect.APIFlags
	firmwareName
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		a, err := cl.Firmware(ctx, c.Model, c.Version)
		if err != nil {
			return err
		}
		return showFirmware(&a, c.JSON)
	})
}

type firmwareDownloadCmd struct {
	connect.APIFlags
	firmwareName
	File string `arg:"" help:"File to write; it must not exist."`
}

// Run implements kong.
func (c *firmwareDownloadCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		a, err := cl.Firmware(ctx, c.Model, c.Version)
		if err != nil {
			return err
		}
		body, err := cl.DownloadFirmware(ctx, c.Model, c.Version, 0)
		if err != nil {
			return err
		}
		defer body.Close()
		f, err := os.OpenFile(c.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err != nil {
			return err
		}
		hash := sha256.New()
		p := progress.Start(false, "downloading")
		_, err = io.Copy(io.MultiWriter(f, hash, p.Bytes(a.Size)), body)
		p.Stop()
		if got := hex.EncodeToString(hash.Sum(nil)); err == nil && got != a.SHA256 {
			err = fmt.Errorf("the download has SHA-256 %s, expected %s: try another node", got, a.SHA256)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return errors.Join(err, os.Remove(c.File))
		}
		fmt.Fprintf(output.Stdout, "%s: %s, SHA-256 verified\n", c.File, output.Size(a.Size))
		return nil
	})
}

type firmwareDeleteCmd struct {
	connect.APIFlags
	firmwareName
}

// Run implements kong.
func (c *firmwareDeleteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		err := cl.DeleteFirmware(ctx, c.Model, c.Version)
		if err == nil {
			fmt.Fprintf(output.Stdout, "firmware %s/%s deleted\n", c.Model, c.Version)
		}
		return err
	})
}
