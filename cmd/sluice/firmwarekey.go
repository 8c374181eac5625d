package main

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
	"github.com/sluice-iot/sluice/firmware"
)

type firmwareKeyCmd struct {
	New    firmwareKeyNewCmd    `cmd:"" help:"Make a key: NAME.key signs and stays with you, NAME.pub is for the cluster and the devices."`
	Add    firmwareKeyAddCmd    `cmd:"" role:"admin" help:"Accept firmware that a key has signed."`
	List   firmwareKeyListCmd   `cmd:"" role:"viewer" help:"List the trusted keys."`
	Remove firmwareKeyRemoveCmd `cmd:"" role:"admin" help:"End the trust in a key: devices no longer get what it has signed."`
}

type firmwareKeyNewCmd struct {
	Name string `arg:"" help:"Path of the two files, without their endings."`
}

// Run implements kong.
func (c *firmwareKeyNewCmd) Run() error {
	private, public, err := firmware.NewKey()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(c.Name+".key", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%s.key exists, and is not replaced: choose another name", c.Name)
	} else if err != nil {
		return err
	}
	_, err = f.Write(private)
	if err := errors.Join(err, f.Sync(), f.Close(), os.WriteFile(c.Name+".pub", public, 0o644)); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%[1]s.key signs firmware: keep it secret\nsluice firmware key add %[1]s.pub makes the cluster trust it\n", c.Name)
	return nil
}

type firmwareKeyAddCmd struct {
	apiFlag
	File string `arg:"" help:"Public key (ed25519, PEM)."`
	Name string `help:"Name of the key; that of the file unless it is given."`
}

// Run implements kong.
func (c *firmwareKeyAddCmd) Run(ctx context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	if bytes.Contains(text, []byte("PRIVATE KEY")) {
		return fmt.Errorf("%s is a private key, and was not sent: give the public one (openssl pkey -pubout)", c.File)
	}
	return c.with(func(cl *client.Client) error {
		k, err := cl.AddFirmwareKey(ctx, cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File))), text)
		if err == nil {
			fmt.Fprintf(stdout, "key %s is trusted (%s)\n", k.Name, k.Fingerprint)
		}
		return err
	})
}

type firmwareKeyListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *firmwareKeyListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.FirmwareKeys(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, list)
		}
		t := newTable(stdout, "KEY", "FINGERPRINT")
		for _, k := range list {
			t.row(k.Name, k.Fingerprint)
		}
		return t.flush()
	})
}

type firmwareKeyRemoveCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the key."`
}

// Run implements kong.
func (c *firmwareKeyRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		err := cl.RemoveFirmwareKey(ctx, c.Name)
		if err == nil {
			fmt.Fprintf(stdout, "key %s removed: devices no longer get what it has signed\n", c.Name)
		}
		return err
	})
}
