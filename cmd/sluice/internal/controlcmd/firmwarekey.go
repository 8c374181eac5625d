package controlcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/firmware"
)

type firmwareKeyCmd struct {
	New    firmwareKeyNewCmd    `cmd:"" help:"Generate a key pair: NAME.key is the private signing key, NAME.pub is for the cluster and devices."`
	Add    firmwareKeyAddCmd    `cmd:"" role:"admin" help:"Trust firmware signed with a key."`
	List   firmwareKeyListCmd   `cmd:"" role:"viewer" help:"List the trusted keys."`
	Delete firmwareKeyRemoveCmd `cmd:"" role:"admin" help:"Stop trusting a key; devices no longer receive firmware signed with it."`
}

type firmwareKeyNewCmd struct {
	Name string `arg:"" help:"Path of the two files, without extension."`
}

// Run implements kong.
func (c *firmwareKeyNewCmd) Run() error {
	private, public, err := firmware.NewKey()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(c.Name+".key", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s.key already exists: choose another name", c.Name)
	} else if err != nil {
		return err
	}
	_, err = f.Write(private)
	if err := errors.Join(err, f.Sync(), f.Close(), os.WriteFile(c.Name+".pub", public, 0o644)); err != nil {
		return err
	}
	fmt.Fprintf(output.Stdout, "%[1]s.key is the signing key: keep it secret\nto trust it, run: sluice firmware key add %[1]s.pub\n", c.Name)
	return nil
}

type firmwareKeyAddCmd struct {
	connect.APIFlags
	File string `arg:"" help:"Public key (ed25519, PEM)."`
	Name string `help:"Name of the key; default: the file name."`
}

// Run implements kong.
func (c *firmwareKeyAddCmd) Run(ctx context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	if bytes.Contains(text, []byte("PRIVATE KEY")) {
		return fmt.Errorf("%s is a private key and was not sent: specify the public key (openssl pkey -pubout)", c.File)
	}
	return c.With(func(cl *client.Client) error {
		k, err := cl.AddFirmwareKey(ctx, cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File))), text)
		if err == nil {
			fmt.Fprintf(output.Stdout, "key %s is trusted (%s)\n", k.Name, k.Fingerprint)
		}
		return err
	})
}

type firmwareKeyListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareKeyListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.FirmwareKeys(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "KEY", "FINGERPRINT")
		for _, k := range list {
			t.Row(k.Name, k.Fingerprint)
		}
		return t.Flush()
	})
}

type firmwareKeyRemoveCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the key."`
}

// Run implements kong.
func (c *firmwareKeyRemoveCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		err := cl.RemoveFirmwareKey(ctx, c.Name)
		if err == nil {
			fmt.Fprintf(output.Stdout, "key %s removed: devices no longer receive firmware signed with it\n", c.Name)
		}
		return err
	})
}
