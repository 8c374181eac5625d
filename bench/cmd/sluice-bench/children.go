package main

import (
	"context"
	"errors"
	"os"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/scenarios"
)

type holdCmd struct{ scenarios.Holder }

func (c *holdCmd) Run(ctx context.Context) error {
	if err := errors.Join(within("clients", c.Clients, 1, scenarios.ClientsMax), within("source", c.Source, 2, 245)); err != nil {
		return err
	}
	return scenarios.RunHolder(ctx, c.Holder, os.Stdin, os.Stdout)
}

type overloadCmd struct {
	scenarios.Overload
	Addr []string `required:"" help:"MQTT addresses."`
	command.Flags
}

func (c *overloadCmd) Run(ctx context.Context) error {
	c.Addrs = c.Addr
	c.JSON = true
	return command.Run(ctx, program, c.Flags, c.Overload, func(ctx context.Context, o scenarios.Overload) (*scenarios.Overloaded, error) {
		return scenarios.RunOverload(ctx, o, c.Seed)
	}, checkOverload(&c.Overload))
}
