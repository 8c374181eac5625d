package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// MappingCmd is the command "sluice mapping".
type MappingCmd struct {
	List     mappingListCmd     `cmd:"" role:"viewer" help:"List the cluster's mappings, or the built-in ones."`
	Show     mappingShowCmd     `cmd:"" kind:"mapping" role:"viewer" help:"Print the rules of a mapping."`
	Set      mappingSetCmd      `cmd:"" role:"operator" help:"Activate a mapping from a file, or a built-in mapping, on all nodes."`
	Delete   settingscmd.Delete `cmd:"" kind:"mapping" role:"operator" help:"Delete mappings."`
	Test     mappingTestCmd     `cmd:"" help:"Test rules against recorded messages, offline."`
	Discover mappingDiscoverCmd `cmd:"" help:"Generate rules from Home Assistant MQTT discovery messages."`

	DeviceTags deviceTagsCmd `cmd:"" role:"operator" help:"Show or set the tags that name the device in line protocol and remote write."`
}

type mappingListCmd struct {
	connect.APIFlags
	Ready bool `help:"List the built-in mappings."`
}

func (c *mappingListCmd) Run(ctx context.Context) error {
	if c.Ready {
		for _, name := range mapping.ReadyNames() {
			fmt.Fprintln(output.Stdout, name)
		}
		return nil
	}
	return c.With(func(cl *client.Client) error {
		list, err := cl.Mappings(ctx)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "MAPPING", "RULES", "TOPICS")
		for _, m := range list {
			t.Row(m.Name, fmt.Sprint(len(m.Topics)), output.Excerpt([]byte(strings.Join(m.Topics, " "))))
		}
		return t.Flush()
	})
}

type mappingShowCmd struct {
	settingscmd.Show
	Ready bool `help:"Show the built-in mapping with this name."`
}

func (c *mappingShowCmd) Run(ctx context.Context, k *kong.Context) error {
	if c.Ready {
		text, err := mapping.Ready(c.Name)
		if err == nil {
			_, err = io.WriteString(output.ExactOut(), text)
		}
		return err
	}
	return c.Show.Run(ctx, k)
}

// rulesFlag names the rules that a command is about.
type rulesFlag struct {
	Rules string   `xor:"rules" placeholder:"FILE" help:"Rules file (YAML); - for standard input."`
	Ready []string `xor:"rules" placeholder:"NAME" help:"Built-in mappings to use; see list --ready."`

	DescriptorSet string `placeholder:"FILE" help:"Protobuf types of the rules, from protoc --include_imports --descriptor_set_out."`
}

// texts are the rules by the names of their mappings.
func (c *rulesFlag) texts(name string) (map[string]string, error) {
	if len(c.Ready) == 0 {
		if c.Rules == "" {
			return nil, errors.New("no rules specified: use --rules FILE or --ready NAME")
		}
		text, err := flagvalue.ReadAll(c.Rules)
		if name == "" {
			name = strings.TrimSuffix(filepath.Base(c.Rules), filepath.Ext(c.Rules))
		}
		if err != nil || c.DescriptorSet == "" {
			return map[string]string{name: string(text)}, err
		}
		set, err := os.ReadFile(c.DescriptorSet)
		return map[string]string{name: mapping.WithDescriptorSet(string(text), set)}, err
	}
	if c.DescriptorSet != "" {
		return nil, errors.New("--descriptor-set applies only to --rules")
	}
	texts := map[string]string{}
	for _, ready := range c.Ready {
		text, err := mapping.Ready(ready)
		if err != nil {
			return nil, err
		}
		texts[ready] = text
	}
	return texts, nil
}

type mappingSetCmd struct {
	connect.APIFlags
	rulesFlag
	Name string `arg:"" optional:"" help:"Name of the mapping; default: the file name."`
}

func (c *mappingSetCmd) Run(ctx context.Context) error {
	if c.Name != "" && len(c.Ready) > 0 {
		return errors.New("a built-in mapping cannot be renamed: omit the name, or save the mapping with show --ready and set that file")
	}
	texts, err := c.texts(c.Name)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		for name, text := range texts {
			if err := cl.PutMapping(ctx, name, []byte(text)); err != nil {
				return err
			}
			fmt.Fprintf(output.Stdout, "mapping %s: %d rules active\n", name, len(mapping.Topics(text)))
		}
		return nil
	})
}

type mappingTestCmd struct {
	rulesFlag
	Messages string `default:"-" placeholder:"FILE" help:"Messages recorded with mosquitto_sub -v or -F %j; - for standard input."`
	JSON     bool   `name:"json" help:"Print only the telemetry, one message per line, in the format accepted by import and the API."`
}

func (c *mappingTestCmd) Run(context.Context) error {
	texts, err := c.texts("")
	if err != nil {
		return err
	}
	m := mapping.New(nil)
	if err := m.Set(texts); err != nil {
		return err
	}
	in := io.ReadCloser(os.Stdin)
	if c.Messages != "-" {
		if in, err = os.Open(c.Messages); err != nil {
			return fmt.Errorf("read recorded messages: %w", err)
		}
		defer in.Close()
	}
	return c.explain(output.Stdout, m, in)
}

func (c *mappingTestCmd) explain(w io.Writer, m *mapping.Mapper, in io.Reader) error {
	var messages, ruled, telemetry, quarantined int
	var merges mapping.Merges
	hex := newHexWatch()
	for msg, err := range mapping.Recording(in, time.Now().UnixMicro()) {
		if err != nil {
			return err
		}
		e := merges.Explain(m, msg)
		hex.add(e.Messages)
		messages++
		if e.Rule != "" {
			ruled++
		}
		if e.Reason != "" {
			quarantined++
		}
		telemetry += len(e.Messages)
		if c.JSON {
			gjson.ParseBytes(e.Payload).ForEach(func(_, one gjson.Result) bool {
				_, err = fmt.Fprintln(w, one.Raw)
				return err == nil
			})
		} else {
			err = e.Write(w)
		}
		if err != nil {
			return fmt.Errorf("write output: %w", err)
		}
	}
	fmt.Fprintf(output.Stderr, "%d messages, %d matched a rule: %d telemetry messages, %d payloads would be quarantined\n", messages, ruled, telemetry, quarantined)
	hex.warn(output.Stderr)
	return merges.Err()
}
