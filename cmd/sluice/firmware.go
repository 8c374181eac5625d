package main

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

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/firmware"
)

type firmwareCmd struct {
	Key      firmwareKeyCmd      `cmd:"" help:"Keys that sign firmware: make one, say which are trusted."`
	Sign     firmwareSignCmd     `cmd:"" help:"Print the signature of a file, on a machine that has the key and no cluster."`
	Upload   firmwareUploadCmd   `cmd:"" role:"operator" help:"Sign a file and store it as a version of a model."`
	List     firmwareListCmd     `cmd:"" role:"viewer" help:"List the firmware, and the nodes that have it."`
	Show     firmwareShowCmd     `cmd:"" role:"viewer" help:"Show one version, with a download link."`
	Download firmwareDownloadCmd `cmd:"" role:"viewer" help:"Fetch a version, and check its hash."`
	Delete   firmwareDeleteCmd   `cmd:"" role:"operator" help:"Delete a version that no rollout needs."`
	Rollout  rolloutCmd          `cmd:"" help:"Bring a version to devices in stages, watch their telemetry, take it back."`
}

// firmwareName is the arguments that name an artefact.
type firmwareName struct {
	Model   string `arg:"" help:"Model of the devices."`
	Version string `arg:"" help:"Version, as devices report it."`
}

// firmwareFile is a file that is to be signed.
type firmwareFile struct {
	firmwareName
	File string `arg:"" help:"The firmware."`
}

// open returns the file at its beginning, and what a signature says of it.
func (c *firmwareFile) open() (*os.File, firmware.Manifest, error) {
	m := firmware.Manifest{Model: c.Model, Version: c.Version}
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

func signFirmware(m firmware.Manifest, keyFile string) ([]byte, error) {
	text, err := readAll(keyFile)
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
		fmt.Fprintln(stdout, base64.StdEncoding.EncodeToString(signature))
	}
	return err
}

type firmwareUploadCmd struct {
	apiFlag
	firmwareFile
	SignWith  string `name:"key" xor:"signature" required:"" placeholder:"FILE" help:"Private key (ed25519, PEM), which stays on this machine; - is standard input."`
	Signature string `xor:"signature" required:"" placeholder:"BASE64" help:"What sluice firmware sign has printed, in place of a key."`
	Name      string `help:"File name that devices get; that of the file unless it is given."`
	Stream    string `help:"Name of its stream over MQTT, for job documents that name one already."`
	Document  string `placeholder:"FILE" help:"Job document of its rollouts, for devices that expect their own."`
	JSON      bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareUploadCmd) Run(ctx context.Context) error {
	f, m, err := c.open()
	if err != nil {
		return err
	}
	defer f.Close()
	a := firmware.Artefact{Manifest: m, File: cmp.Or(c.Name, filepath.Base(c.File)), Stream: c.Stream}
	if c.SignWith != "" {
		a.Signature, err = signFirmware(m, c.SignWith)
	} else if a.Signature, err = base64.StdEncoding.DecodeString(c.Signature); err != nil {
		err = fmt.Errorf("--signature is not base64: %w", err)
	}
	if err == nil && c.Document != "" {
		var text []byte
		text, err = readAll(c.Document)
		a.Document = string(text)
	}
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		p := startProgress(c.JSON, "uploading")
		stored, err := cl.UploadFirmware(ctx, a, io.TeeReader(f, p.bytes(a.Size)))
		p.stop()
		if err != nil {
			return err
		}
		return showFirmware(&stored, c.JSON)
	})
}

func firmwarePlace(a *api.FirmwareArtefact) string {
	if a.Bucket {
		return "bucket"
	}
	return cmp.Or(strings.Join(a.Nodes, ","), "NOWHERE")
}

func firmwareSigner(a *api.FirmwareArtefact) string { return cmp.Or(a.Key, "NOT TRUSTED") }

func showFirmware(a *api.FirmwareArtefact, asJSON bool) error {
	if asJSON {
		return printJSON(stdout, a)
	}
	for _, line := range [][2]string{
		{"model", a.Model}, {"version", a.Version}, {"file", a.File}, {"size", fmt.Sprintf("%d bytes", a.Size)}, {"sha256", a.SHA256},
		{"signature", base64.StdEncoding.EncodeToString(a.Signature)}, {"signed by", firmwareSigner(a)}, {"kept by", firmwarePlace(a)},
		{"uploaded", a.Uploaded.Format(time.RFC3339)}, {"stream", a.Stream}, {"url", a.URL},
	} {
		fmt.Fprintf(stdout, "%-10s %s\n", line[0], line[1])
	}
	return nil
}

type firmwareListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.FirmwareList(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, list)
		}
		t := newTable(stdout, "MODEL", "VERSION", ">SIZE", "SHA256", "SIGNED BY", "KEPT BY", "UPLOADED")
		for i := range list {
			a := &list[i]
			t.row(a.Model, a.Version, size(a.Size), fmt.Sprintf("%.12s", a.SHA256), firmwareSigner(a), firmwarePlace(a), a.Uploaded.Format(time.RFC3339))
		}
		return t.flush()
	})
}

type firmwareShowCmd struct {
	apiFlag
	firmwareName
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		a, err := cl.Firmware(ctx, c.Model, c.Version)
		if err != nil {
			return err
		}
		return showFirmware(&a, c.JSON)
	})
}

type firmwareDownloadCmd struct {
	apiFlag
	firmwareName
	File string `arg:"" help:"File to write; it must not exist."`
}

// Run implements kong.
func (c *firmwareDownloadCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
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
		p := startProgress(false, "downloading")
		_, err = io.Copy(io.MultiWriter(f, hash, p.bytes(a.Size)), body)
		p.stop()
		if got := hex.EncodeToString(hash.Sum(nil)); err == nil && got != a.SHA256 {
			err = fmt.Errorf("what came has the SHA-256 %s, not %s: try another node", got, a.SHA256)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return errors.Join(err, os.Remove(c.File))
		}
		fmt.Fprintf(stdout, "%s: %s, SHA-256 as signed\n", c.File, size(a.Size))
		return nil
	})
}

type firmwareDeleteCmd struct {
	apiFlag
	firmwareName
}

// Run implements kong.
func (c *firmwareDeleteCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		err := cl.DeleteFirmware(ctx, c.Model, c.Version)
		if err == nil {
			fmt.Fprintf(stdout, "firmware %s/%s deleted\n", c.Model, c.Version)
		}
		return err
	})
}
