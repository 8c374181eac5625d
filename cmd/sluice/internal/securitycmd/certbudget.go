package securitycmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/goccy/go-yaml"
)

const (
	productionBudget = "50ms"
	budgetSection    = "wal:\n  latency_budget: %s    # saves CPU time, IOPS and traffic between zones; the same on all nodes\n"
)

// latencyBudget returns the section wal for the nodes that cert init creates in dir. A further node follows the existing ones.
func latencyBudget(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		path := filepath.Join(dir, entry.Name(), "sluice.yaml")
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var config struct {
			WAL struct {
				LatencyBudget string `yaml:"latency_budget"`
			} `yaml:"wal"`
		}
		if err == nil {
			err = yaml.Unmarshal(text, &config)
		}
		if err != nil {
			return "", fmt.Errorf("read wal.latency_budget from %s: %w", path, err)
		}
		if config.WAL.LatencyBudget == "" {
			return "", nil
		}
		return fmt.Sprintf(budgetSection, config.WAL.LatencyBudget), nil
	}
	return fmt.Sprintf(budgetSection, productionBudget), nil
}
