// Prints the seconds that Go's own resolver takes for a name, and the addresses.
package main

import (
	"fmt"
	"net"
	"os"
	"time"
)

func main() {
	start := time.Now()
	addresses, err := net.LookupHost(os.Args[1])
	fmt.Printf("seconds %f\n", time.Since(start).Seconds())
	for _, address := range addresses {
		fmt.Println("Address:", address)
	}
	if err != nil {
		os.Exit(1)
	}
}
