package securitycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/auth/policy"
)

const policyKind = "policy"

// narrowedShownMax keeps a mistake that every user of a file shares from filling the terminal.
const narrowedShownMax = 100

// importACL stores the documents of a Mosquitto ACL file in one transaction, and deletes those that an earlier import has left over.
func (c *policyImportCmd) importACL(ctx context.Context, data []byte) error {
	translated, err := policy.FromMosquitto(data, policy.MosquittoOptions{DryRun: c.DryRun, OwnTopics: c.OwnTopics})
	if err != nil {
		return fmt.Errorf("nothing imported: %w", err)
	}
	shown := translated.Narrowed
	if !c.Print {
		shown = shown[:min(len(shown), narrowedShownMax)]
	}
	for _, problem := range shown {
		fmt.Fprintln(output.Stderr, output.Printable(problem))
	}
	if more := len(translated.Narrowed) - len(shown); more > 0 {
		fmt.Fprintf(output.Stderr, "and %d more lines: --print lists all\n", more)
	}
	if n := len(translated.Narrowed); n > 0 && !c.LeaveOut {
		return fmt.Errorf("nothing imported: %d lines cannot be translated exactly: change them, or accept fewer permissions with --leave-out", n)
	}
	if c.Print {
		_, err := io.WriteString(output.ExactOut(), strings.Join(translated.Documents, "---\n"))
		return err
	}
	name := c.policyName()
	if name == "-" {
		return errors.New("--name is required when reading from standard input")
	}
	return c.With(func(cl *client.Client) error {
		req, err := c.replacement(ctx, cl, name, translated.Documents)
		if err != nil {
			return fmt.Errorf("nothing imported: %w", err)
		}
		result, err := cl.Apply(ctx, req)
		if err != nil {
			return err
		}
		for _, warning := range result.Warnings {
			fmt.Fprintln(output.Stderr, "warning:", output.Printable(warning))
		}
		for i, s := range req.Settings {
			rules, dry := policy.Describe(translated.Documents[i])
			fmt.Fprintf(output.Stdout, "policy %s: %d rules, %s on all nodes\n", s.Name, rules, policyState(dry))
		}
		return nil
	})
}

// replacement returns the request that replaces an earlier import. The documents are called NAME, NAME.2, NAME.3 and so on.
func (c *policyImportCmd) replacement(ctx context.Context, cl *client.Client, name string, documents []string) (v1.ApplyRequest, error) {
	req := v1.ApplyRequest{Confirm: c.Confirm}
	for i, text := range documents {
		id := v1.SettingID{Kind: policyKind, Name: name}
		if i > 0 {
			id.Name += "." + strconv.Itoa(i+1)
		}
		spec, _ := json.Marshal(text) // a string always encodes
		req.Settings = append(req.Settings, v1.Setting{SettingID: id, Spec: spec})
	}
	stored, err := cl.Settings(ctx, policyKind)
	for _, s := range stored {
		var text string
		_ = json.Unmarshal(s.Spec, &text) // any other form is not from an import
		imported := strings.HasPrefix(text, policy.MosquittoHeader)
		suffix, isPart := strings.CutPrefix(s.Name, name+".")
		number, _ := strconv.Atoi(suffix)
		isPart = isPart && number > 1
		if isPart && number > len(documents) {
			if imported {
				req.Delete = append(req.Delete, s.SettingID)
			}
			continue
		}
		if !isPart && s.Name != name {
			continue
		}
		if !imported {
			return req, fmt.Errorf("policy %s exists and is not from an ACL file: choose another --name", s.Name)
		}
		if _, dry := policy.Describe(text); c.DryRun && !dry {
			return req, fmt.Errorf("policy %s is in force, and --dry-run would stop enforcing it: test the new rules under another --name", s.Name)
		}
	}
	return req, err
}
