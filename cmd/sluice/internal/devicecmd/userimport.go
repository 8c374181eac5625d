package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/userfile"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// userFlags apply to the users of Mosquitto and EMQX.
type userFlags struct {
	DryRun       bool   `help:"Mosquitto, EMQX: check the file against the cluster, and change nothing."`
	LeaveOut     bool   `help:"Mosquitto, EMQX: skip the users that cannot be imported, instead of importing none."`
	Hash         string `enum:",plain,md5,sha,sha256,sha512,bcrypt,pbkdf2-md5,pbkdf2-sha,pbkdf2-sha224,pbkdf2-sha256,pbkdf2-sha384,pbkdf2-sha512" default:"" placeholder:"NAME" help:"EMQX: plain, md5, sha, sha256, sha512, bcrypt, or pbkdf2- and its function, such as pbkdf2-sha256."`
	SaltPosition string `enum:",prefix,suffix,disable" default:"" placeholder:"POSITION" help:"EMQX: prefix, suffix or disable."`
	Iterations   int    `help:"EMQX: iterations of PBKDF2."`
}

// importedNote marks the credentials of an import, so that a repeat does not take them for those of another device.
const importedNote = "imported from another broker"

// importUsers checks all users before it registers the first.
func (c *deviceImportCmd) importUsers(ctx context.Context, format userfile.Format, data []byte) error {
	if c.makes() != "" || c.Refused != "" {
		return errors.New("--tokens, --certificates and --refused do not apply to the users of another broker")
	}
	users, err := userfile.Read(format, data, userfile.Hashing{Name: c.Hash, SaltPosition: c.SaltPosition, Iterations: c.Iterations})
	if err != nil {
		return fmt.Errorf("nothing imported: %w", err)
	}
	return c.With(func(cl *client.Client) error {
		absent, err := compareUsers(ctx, cl, users)
		if err != nil {
			return fmt.Errorf("nothing imported: %w", err)
		}
		valid := reportUsers(users)
		skipped := len(users) - len(valid)
		if skipped > 0 && !c.LeaveOut {
			return fmt.Errorf("nothing imported: %d of %d users cannot be imported: correct them, or skip them with --leave-out", skipped, len(users))
		}
		if len(absent) > 0 {
			fmt.Fprintf(output.Stderr, "%d users of earlier imports are not in this file and keep their passwords, such as %s: block them with sluice device suspend\n", len(absent), absent[0])
		}
		if c.DryRun {
			fmt.Fprintf(output.Stdout, "dry run: %d users would be imported, %d left out\n", len(valid), skipped)
			return nil
		}
		if err := registerUsers(ctx, cl, valid); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "%d users imported, %d left out\n", len(valid), skipped)
		return nil
	})
}

// compareUsers marks the users that conflict with an account. It returns the imported accounts that the file lacks, and that can log in.
func compareUsers(ctx context.Context, cl *client.Client, users []userfile.User) (absent []string, err error) {
	byName := make(map[string]*userfile.User, len(users))
	for i := range users {
		byName[users[i].Name] = &users[i]
	}
	for account, err := range cl.AllCredentials(ctx, time.Time{}) {
		if err != nil {
			return nil, err
		}
		u := byName[account.Device]
		if u == nil && account.State == credentials.Enabled.String() && slices.ContainsFunc(account.Credentials, isImported) {
			absent = append(absent, account.Device)
		}
		if u != nil && u.Problem == nil {
			u.Problem = conflict(&account)
		}
	}
	if len(absent) == 0 {
		return nil, nil
	}
	blocked := map[string]bool{}
	for d, err := range cl.FleetHealth(ctx, `state in ("suspended", "retired")`) {
		if err != nil {
			return nil, err
		}
		blocked[d.ID] = true
	}
	return slices.DeleteFunc(absent, func(id string) bool { return blocked[id] }), nil
}

func isImported(c v1.Credential) bool {
	return !c.Revoked && (c.Method == credentials.PasswordHash.String() || c.Note == importedNote)
}

// conflict says why an import must not add a password to an existing account.
func conflict(account *v1.DeviceCredentials) error {
	decided := func(c v1.Credential) bool { return !c.Learned || c.Revoked }
	switch {
	case account.State == credentials.Deleted.String():
		return fmt.Errorf("%s was deleted, and an import does not bring it back", account.Device)
	case slices.ContainsFunc(account.Credentials, decided) && !slices.ContainsFunc(account.Credentials, isImported):
		return fmt.Errorf("%s already has other credentials, or its password was revoked: see sluice device credentials %[1]s", account.Device)
	}
	return nil
}

// reportUsers prints the problems, and returns the users that have none.
func reportUsers(users []userfile.User) (valid []userfile.User) {
	for _, u := range users {
		if u.Problem != nil {
			fmt.Fprintf(output.Stderr, "%s: %s\n", u.Where, output.Printable(u.Problem.Error()))
			continue
		}
		if u.Superuser {
			fmt.Fprintf(output.Stderr, "%s: superuser %s gets only the permissions that policies grant\n", u.Where, u.Name)
		}
		valid = append(valid, u)
	}
	return valid
}

func registerUsers(ctx context.Context, cl *client.Client, users []userfile.User) error {
	meter := progress.StartLong("importing users", nil)
	defer meter.Stop()
	size := fleetBatchMax
	if slices.ContainsFunc(users, func(u userfile.User) bool { return u.Password != "" }) {
		size = fleetPasswordsMax
	}
	done := 0
	for part := range slices.Chunk(users, size) {
		batch := &fleetBatch{}
		for i, u := range part {
			ask := v1.Registration{Device: u.Name, PasswordHash: u.Hash, Password: u.Password, Note: importedNote}
			batch.lines = append(batch.lines, &fleetLine{number: int64(done + i + 1), ask: ask})
		}
		if err := batch.send(ctx, ctx, cl); err != nil {
			return fmt.Errorf("stopped after %d of %d users, repeat the command to finish: %w", done, len(users), err)
		}
		for i, l := range batch.lines {
			if l.answer.Error != "" {
				return fmt.Errorf("stopped after %d of %d users: %s: %s", done, len(users), part[i].Where, l.answer.Error)
			}
		}
		done += len(part)
	}
	return nil
}
