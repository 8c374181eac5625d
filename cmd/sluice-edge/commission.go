package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/sluice-iot/sluice/internal/edge/config"
	"github.com/sluice-iot/sluice/internal/edge/modbus"
	"github.com/sluice-iot/sluice/internal/edge/opcua"
)

func warn(text string) { fmt.Fprintln(os.Stderr, text) }

func require(flags *flag.FlagSet, names ...string) error {
	for _, name := range names {
		if flags.Lookup(name).Value.String() == "" {
			return usageError{fmt.Errorf("--%s is required: see `sluice-edge %s --help`", name, flags.Name())}
		}
	}
	return nil
}

// printConfig prints only a configuration that the agent accepts.
func printConfig(c config.Config) error {
	text := config.Format(c)
	if _, err := config.Parse(config.Source{Name: "output", Text: text}); err != nil {
		return err
	}
	_, err := fmt.Print(text)
	return err
}

func browseCommand(flags *flag.FlagSet) action {
	var server opcua.Config
	flags.StringVar(&server.Address, "server", "", "Server `address`, such as opc.tcp://HOST:4840")
	flags.StringVar(&server.SecurityMode, "security-mode", "", "Security `mode`: None, Sign or SignAndEncrypt, which is the default")
	flags.StringVar(&server.SecurityPolicy, "security-policy", "", "Security `policy`, if it is a deprecated one")
	flags.StringVar(&server.ServerSHA256, "server-sha256", "", "`Fingerprint` of the server's certificate")
	flags.StringVar(&server.Username, "username", "", "User `name`; the password is read from standard input")
	flags.BoolVar(&server.InsecurePassword, "insecure-password", false, "Allow sending the password unencrypted")
	root, device, dir := flags.String("node", "i=85", "`ID` of the node to start at"), flags.String("device", "", "Device `ID` in the output"), dataFlag(flags)
	return func(ctx context.Context) (err error) {
		if err := require(flags, "server", "device"); err != nil {
			return err
		}
		login := server
		if server.Username != "" {
			password, err := readPassword()
			if err != nil && !errors.Is(err, io.EOF) {
				return fmt.Errorf("read the password: %w", err)
			}
			login.Password = strings.TrimRight(password, "\r\n")
			warn("the output omits the password: add it to the local configuration")
		}
		if server.Devices, err = opcua.Browse(ctx, login, *dir, *root, *device, warn); err != nil {
			return err
		}
		return printConfig(config.Config{OPCUA: []opcua.Config{server}})
	}
}

func modbusFlags(flags *flag.FlagSet) (*modbus.Config, *modbus.Device) {
	line := &modbus.Config{Devices: make([]modbus.Device, 1)}
	flags.StringVar(&line.Address, "server", "", "Server `address` or serial port, such as tcp://HOST or /dev/ttyUSB0")
	flags.IntVar(&line.BaudRate, "baud-rate", 0, "Baud `rate` of a serial port; 0 means 9600")
	flags.StringVar(&line.Parity, "parity", "", "`Parity` of a serial port: none, even or odd")
	flags.IntVar(&line.StopBits, "stop-bits", 0, "`Number` of stop bits; 0 means 1")
	flags.TextVar(&line.Timeout, "timeout", line.Timeout, "`Duration` to wait for a response; 0s means 1s")
	flags.StringVar((*string)(&line.Devices[0].UnitID), "unit-id", "1", "Unit `ID`")
	return line, &line.Devices[0]
}

func readCommand(flags *flag.FlagSet) action {
	line, device := modbusFlags(flags)
	sensor := modbus.Sensor{Name: "probe"}
	flags.StringVar((*string)(&sensor.Register), "register", "", "Modicon `number`, such as 40001")
	flags.StringVar(&sensor.Table, "table", "", "`Table` for --address: coil, discrete, input or holding")
	flags.StringVar((*string)(&sensor.Address), "address", "", "Protocol `address`, from 0")
	return func(ctx context.Context) error {
		if err := require(flags, "server"); err != nil {
			return err
		}
		device.Device, device.Sensors = "probe", []modbus.Sensor{sensor}
		rows, err := modbus.Probe(ctx, *line)
		if err != nil {
			return err
		}
		table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
		for _, row := range rows {
			fmt.Fprintln(table, strings.Join(row, "\t"))
		}
		return table.Flush()
	}
}

func registersCommand(flags *flag.FlagSet) action {
	line, device := modbusFlags(flags)
	var options modbus.ListOptions
	file := flags.String("file", "", "Register list, as a CSV `file`")
	flags.StringVar(&device.Device, "device", "", "Device `ID` in the output")
	flags.StringVar(&device.ByteOrder, "byte-order", "", "Byte `order` of the device, such as CDAB")
	flags.StringVar(&options.Table, "table", "", "`Table` of the rows that name none: coil, discrete, input or holding")
	flags.StringVar(&options.Encoding, "encoding", "", "`Name` of the file's encoding, such as windows-1252; default: that of a byte order mark, or UTF-8")
	flags.StringVar(&options.Numbering, "numbering", "", "`Scheme` of the addresses: modicon (40001), 0 or 1 (the first address)")
	flags.Var(&options.Columns, "column", "`HEADING=MEANING` of a column, such as Factor=divisor; repeatable. Meanings: "+strings.Join(modbus.ColumnMeanings(), ", "))
	flags.Var(&options.Types, "type", "`NAME=TYPE` for a vendor's data type, with an optional multiplier, such as 2=int16*0.1; repeatable")
	return func(context.Context) error {
		if err := require(flags, "file", "server", "device"); err != nil {
			return err
		}
		f, err := os.Open(*file)
		if err != nil {
			return err
		}
		defer f.Close()
		if line.Devices, err = modbus.ReadList(f, *device, options, warn); err != nil {
			return fmt.Errorf("%s: %w", *file, err)
		}
		return printConfig(config.Config{Modbus: []modbus.Config{*line}})
	}
}
