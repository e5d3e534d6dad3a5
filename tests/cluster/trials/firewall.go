package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

var (
	// dropped has a function for each fault, which returns iptables' matches for the packets to drop.
	dropped sync.Map

	firewallLock sync.Mutex
	appliedTable string
)

// keepFirewall follows the faults and the pods' addresses.
func keepFirewall() {
	for range time.Tick(time.Second / 2) {
		if err := updateFirewall(); err != nil {
			fmt.Println("can't update the bed's firewall:", err)
		}
	}
}

// updateFirewall writes the rules on both nodes. Their hooks see a packet after a Service's address was translated.
func updateFirewall() error {
	firewallLock.Lock()
	defer firewallLock.Unlock()
	var rules []string
	for _, matches := range dropped.Range {
		for _, match := range matches.(func() []string)() {
			rules = append(rules, "-A TRIALS "+match+" -j DROP\n")
		}
	}
	slices.Sort(rules)
	table := "*mangle\n:TRIALS - [0:0]\n-F INPUT\n-F FORWARD\n-A INPUT -j TRIALS\n-A FORWARD -j TRIALS\n" + strings.Join(rules, "") + "COMMIT\n"
	if table == appliedTable {
		return nil
	}
	for _, process := range nodeProcesses {
		if err := runWithInput(table, "nsenter", "--net="+process+"/ns/net", "iptables-restore", "--noflush"); err != nil {
			return err
		}
	}
	appliedTable = table
	return nil
}
