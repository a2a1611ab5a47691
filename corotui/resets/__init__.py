"""The software above corosync that reacts to membership and quorum: Pacemaker, SBD, DLM and Proxmox HA."""
