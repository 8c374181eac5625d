package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/sluice-iot/sluice/internal/edge/config"
	"github.com/sluice-iot/sluice/internal/edge/local"
)

func configFlag(flags *flag.FlagSet) *string {
	return flags.String("config", defaultConfig, "Configuration `file`")
}

func checkCommand(flags *flag.FlagSet) action {
	file := configFlag(flags)
	return func(context.Context) error {
		if _, err := config.Load(*file); err != nil {
			return err
		}
		fmt.Printf("%s is valid.\n", *file)
		return nil
	}
}

func passwordCommand(*flag.FlagSet) action {
	return func(context.Context) error {
		password, err := readPassword()
		if err != nil && err != io.EOF {
			return fmt.Errorf("read the password: %w", err)
		}
		if password = strings.TrimRight(password, "\r\n"); password == "" {
			return errors.New("the password is empty")
		}
		fmt.Println(local.HashPassword(password))
		return nil
	}
}

func readPassword() (string, error) {
	fd := int(os.Stdin.Fd())
	state, err := term.MakeRaw(fd) // Ctrl-C then ends the input, and the echo is restored
	if err != nil {
		return bufio.NewReader(os.Stdin).ReadString('\n')
	}
	defer func() { _ = term.Restore(fd, state) }()
	return term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{os.Stdin, os.Stderr}, "").ReadPassword("Password: ")
}
