"""Make the disks and clocks of a user's nodes fail, without any help from their program."""
