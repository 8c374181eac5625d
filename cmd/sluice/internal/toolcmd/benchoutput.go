package toolcmd

import (
	"context"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// runScenario runs a scenario as this program, unless its flags have problems.
func runScenario[C any, T command.Result](ctx context.Context, f command.Flags, cfg C, run func(context.Context, C) (T, error), problems ...error) error {
	program := command.Program{Name: "sluice", Version: buildinfo.Version, Stdout: output.Stdout, Stderr: output.Stderr}
	return command.Run(ctx, program, f, cfg, run, problems...)
}
