// Judges a history with Porcupine.
//
// Usage: judge MODEL FILE
//
// The file has one operation per line, with fields separated by spaces: call name,
// expected value, written value, found value, client, invocation time, return time, key.
// A value is an integer, a URL-escaped string with a leading apostrophe, or "-" for none.
// The return time is "never" if the outcome is unknown.
// The program prints "ready" once the file is loaded.  Then it runs one check for each line
// of standard input, and prints the check's CPU seconds and "true" or "false".
package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

func operations(path string) []porcupine.Operation {
	file, err := os.Open(path)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	var all []porcupine.Operation
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		returned := int64(math.MaxInt64)
		if fields[6] != "never" {
			returned = number(fields[6])
		}
		all = append(all, porcupine.Operation{
			ClientId: int(number(fields[4])),
			Input:    input{fields[0], valueOf(fields[7]), valueOf(fields[1]), valueOf(fields[2])},
			Output:   output{fields[3] != "-", valueOf(fields[3])},
			Call:     number(fields[5]),
			Return:   returned,
		})
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
	return all
}

func valueOf(word string) value {
	if word == "-" {
		return value{}
	}
	if word[0] == '\'' {
		text, err := url.PathUnescape(word[1:])
		if err != nil {
			log.Fatal(err)
		}
		return value{text: text}
	}
	return value{number: int(number(word))}
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	model, history := models[os.Args[1]], operations(os.Args[2])
	fmt.Println("ready")
	for asked := bufio.NewScanner(os.Stdin); asked.Scan(); {
		began := cpuTime()
		valid := porcupine.CheckOperations(model, history)
		fmt.Println((cpuTime() - began).Seconds(), valid)
	}
}
